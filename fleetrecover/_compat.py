"""Keep the names of earlier releases working, without a trace in the present modules.

Importing this module adds an import hook. Once one of our modules has run, the hook gives it what the tables in `_legacy/` list
for it: old names of functions, methods and attributes, and old keywords. It also serves the modules that are gone.

Type checkers see only the old names that the documented modules declare, and patching an old name has no effect. Our own code
never uses them.
"""

from __future__ import annotations

import sys
from functools import partial, wraps
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder
from types import FunctionType

from fleetrecover._legacy.moved import MOVED
from fleetrecover._legacy.renamed import ADAPTED, ATTRIBUTES, KEYWORDS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence
    from inspect import Signature
    from types import ModuleType
    from typing import Any, TypeVar

    _T = TypeVar("_T")

PACKAGE = __name__.partition(".")[0]


# --- the import hook ---


def _install() -> None:
    """Add the import hook, and give the package itself its old names."""
    sys.meta_path.insert(0, _Finder())
    _add_old_names(sys.modules[PACKAGE])


class _Finder:
    """Finds our modules where Python would, and makes an empty one for a released module that no longer exists."""

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: Any = None) -> ModuleSpec | None:
        if not name.startswith(f"{PACKAGE}."):
            return None
        key = _table_key(name)
        spec = PathFinder.find_spec(name, path, target)
        # A removed package can leave a directory with only `__pycache__`. Python finds that, with no loader.
        if spec is not None and spec.loader is not None:
            spec.loader = _Loader(spec.loader)  # type: ignore[assignment]
            return spec
        if key not in MOVED:
            return None
        is_package = any(other.startswith(f"{key}.") for other in MOVED)
        return ModuleSpec(name, _RemovedModuleLoader(), is_package=is_package)  # type: ignore[arg-type]


class _Loader:
    """Runs a module with Python's own loader, and then adds its old names."""

    def __init__(self, loader: Any) -> None:
        self._loader = loader

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loader, name)

    def exec_module(self, module: Any) -> None:
        module.__loader__ = module.__spec__.loader = self._loader
        self._loader.exec_module(module)
        _add_old_names(module)


class _RemovedModuleLoader:
    """Makes a module that has nothing but old names."""

    def create_module(self, spec: ModuleSpec) -> None:
        """Leave it to the import system to create an empty module."""

    def exec_module(self, module: ModuleType) -> None:
        _add_old_names(module)


def _table_key(module_name: str) -> str:
    return module_name.partition(".")[2]


def _parse_renames(entries: str) -> dict[str, str]:
    """Return the new name for each old name in a table's entry."""
    return {entry.partition("=")[0]: entry.rpartition("=")[2] for entry in entries.split()}


def _add_old_names(module: ModuleType) -> None:
    key = _table_key(module.__name__)
    for path, entries in KEYWORDS.get(key, {}).items():
        _decorate(module, path, partial(_accept_old_keywords, keywords=_parse_renames(entries)))
    for path, (adapter, clash) in ADAPTED.get(key, {}).items():
        _decorate(module, path, partial(_accept_old_arguments, adapter=adapter, clash=clash))
        if isinstance(vars(module).get(path), type):
            vars(module)[path].__signature__ = _AdapterSignature(vars(module)[path], adapter)
    for name, entries in ATTRIBUTES.get(key, {}).items():
        _alias_attributes(vars(module)[name], _parse_renames(entries))
    for name in {path.partition(".")[0] for path in (*KEYWORDS.get(key, ()), *ATTRIBUTES.get(key, ()))}:
        if isinstance(vars(module)[name], type):
            _adapt_subclasses(vars(module)[name], key)
    if key in MOVED:
        _serve_moved_names(module, key)


# --- functions, classes and constants ---


def _find_homes(key: str) -> dict[str, tuple[str, str]]:
    """Return the present module and name for each old name of a module."""
    return {old: (home, new) for home, entries in MOVED[key].items() for old, new in _parse_renames(entries).items()}


def _serve_moved_names(module: ModuleType, key: str) -> None:
    """Make a module answer for its old names. A name that is now in another module is imported when it is first used."""
    namespace = vars(module)
    for old, new in _parse_renames(MOVED[key].get(key, "")).items():
        namespace[old] = namespace[new]
    if "__all__" in namespace:
        namespace["__all__"] = list(dict.fromkeys([*namespace["__all__"], *_find_homes(key)]))
    own_lookup = namespace.get("__getattr__")

    def find_moved_name(name: str) -> object:
        if name == "__all__":  # `import *` would see only the namespace
            present = [each for each in namespace if not each.startswith("_")]
            return sorted({*present, *_find_homes(key), *_find_signature_classes(key)})
        if not name.startswith("_") and name in (homes := _find_homes(key)):
            return _import_name(*homes[name])
        if name[:1].isupper() and name in (classes := _find_signature_classes(key)):
            return classes[name]
        if own_lookup is not None:
            return own_lookup(name)
        raise AttributeError(f"module {module.__name__!r} has no attribute {name!r}")

    if MOVED[key].keys() - {key}:
        namespace["__getattr__"] = find_moved_name


def _import_name(home: str, name: str) -> Any:
    return getattr(import_module(f"{PACKAGE}.{home}".rstrip(".")), name)


def _find_signature_classes(key: str) -> dict[str, type]:
    """Return our classes in the signatures of a module's moved functions. It had imported them, so programs took them there."""
    classes = {}
    for home, name in _find_homes(key).values():
        function = _import_name(home, name)
        if not isinstance(function, FunctionType):
            continue
        namespace = vars(sys.modules[function.__module__])
        for word in import_module("re").findall(r"\w+", str(function.__annotations__)):
            if isinstance(namespace.get(word), type) and _is_ours(namespace[word]):
                classes[word] = namespace[word]
    return classes


# --- methods and attributes ---


def _alias_attributes(owner: Any, renames: dict[str, str]) -> None:
    """Give a class its old names."""
    for old, new in renames.items():
        if "." in new:
            setattr(owner, old, _forward_to_field(owner, *new.split(".")))
            continue
        value = vars(owner).get(new)
        belongs_to_class = hasattr(value, "__get__") or new.isupper()
        setattr(owner, old, value if belongs_to_class else _forward_attribute(new))


def _forward_attribute(name: str) -> property:
    return property(lambda self: getattr(self, name), lambda self, value: setattr(self, name, value))


def _forward_to_field(owner: Any, field: str, name: str) -> Any:
    """Return a method or property that stands for `name` of the object in a dataclass's field."""

    def read(self: object) -> Any:
        return getattr(getattr(self, field), name)

    method = getattr(owner.__dataclass_fields__[field].default_factory, name, None)
    if callable(method):
        return wraps(method)(lambda self, *args, **kwargs: read(self)(*args, **kwargs))
    return property(read, lambda self, value: setattr(getattr(self, field), name, value))


# --- other programs' subclasses ---


def _adapt_subclasses(owner: Any, key: str) -> None:
    """Let a subclass override a method under its old name and with its old keywords, and be built with old keywords."""

    def adapt(subclass: type, /, **kwargs: object) -> None:
        super(owner, subclass).__init_subclass__(**kwargs)
        if _is_ours(subclass):
            return
        for old, new in _parse_renames(ATTRIBUTES.get(key, {}).get(owner.__name__, "")).items():
            overrides = _find_overrides(subclass, old, new)
            if old in overrides and new not in overrides:
                setattr(subclass, new, overrides[old])
        for path, entries in KEYWORDS.get(key, {}).items():
            class_name, _, method = path.partition(".")
            if class_name == owner.__name__ and method:
                _pass_old_keywords(subclass, method, _parse_renames(entries))
            elif class_name == owner.__name__:
                _adapt_constructor_at_first_call(subclass, _parse_renames(entries))

    owner.__init_subclass__ = classmethod(adapt)


def _is_ours(cls: type) -> bool:
    return cls.__module__.partition(".")[0] == PACKAGE


def _find_overrides(subclass: type, *names: str) -> dict[str, Any]:
    """Return the attributes of the first class in the MRO that has one of the names, such as a mixin, unless it is ours."""
    for base in subclass.__mro__:
        if vars(base).keys() & names:
            return {} if _is_ours(base) else dict(vars(base))
    return {}


def _parameters_of(function: Any) -> Collection[str]:
    parameters: Collection[str] = import_module("inspect").signature(function).parameters  # slow, so not at start-up
    return parameters


def _pass_old_keywords(subclass: type, method: str, keywords: dict[str, str]) -> None:
    """Translate the keywords of our calls for an override that has the old ones."""
    override = _find_overrides(subclass, method).get(method)
    if override is None or not callable(getattr(subclass, method)):
        return
    taken = _parameters_of(getattr(subclass, method))
    if backwards := {new: old for old, new in keywords.items() if old in taken and new not in taken}:
        setattr(subclass, method, override)
        _decorate(subclass, method, partial(_accept_old_keywords, keywords=backwards))


def _adapt_constructor_at_first_call(subclass: Any, keywords: dict[str, str]) -> None:
    """Wrap the `__init__` that `@dataclass` writes for a subclass. It does not exist yet while the class is created."""
    create = subclass.__new__
    adapted = set()

    def adapt_and_create(cls: Any, /, *args: Any, **kwargs: Any) -> Any:
        if cls not in adapted:
            taken = _parameters_of(cls.__init__)
            missing = {old: new for old, new in keywords.items() if new in taken and old not in taken}
            cls.__init__ = _accept_old_keywords(cls.__init__, missing)
            adapted.add(cls)
        return create(cls) if create is object.__new__ else create(cls, *args, **kwargs)

    subclass.__new__ = staticmethod(adapt_and_create)


# --- parameters ---


def _decorate(module: ModuleType | type, path: str, decorator: Callable[[Any], Any]) -> None:
    """Decorate a function, a method or a class's constructor in its place."""
    class_name, _, name = path.rpartition(".")
    owner = vars(module)[class_name] if class_name else module
    if isinstance(vars(owner)[name], type):
        owner, name = vars(owner)[name], "__init__"
    present = vars(owner)[name]
    if isinstance(present, classmethod | staticmethod):
        setattr(owner, name, type(present)(decorator(present.__func__)))
    else:
        setattr(owner, name, decorator(present))


def _accept_old_keywords(present: Any, keywords: dict[str, str]) -> Any:
    """Wrap a function. An old keyword wins over the new one, because `dataclasses.replace` passes both."""

    @wraps(present)
    def call(*args: Any, **kwargs: Any) -> Any:
        for old in kwargs.keys() & keywords.keys():
            kwargs[keywords[old]] = kwargs.pop(old)
        return present(*args, **kwargs)

    return call


def old_arguments(adapter: str, *, clash: tuple[int, type] | None = None) -> Callable[[_T], _T]:
    """Make a class or function also accept the arguments that it took in the first release.

    A call that does not fit the present signature goes to the function `adapter` of `_legacy/signatures.py`. If it would fit
    but mean another parameter, `clash` gives the position (`self` is 0) and the type that mark it as an old call.
    """

    def decorate(target: Any) -> Any:
        if not isinstance(target, type):
            return _accept_old_arguments(target, adapter, clash)
        type.__setattr__(target, "__init__", _accept_old_arguments(vars(target)["__init__"], adapter, clash))
        return target

    return decorate


def _accept_old_arguments(present: Any, adapter: str, clash: tuple[int, type] | None) -> Any:
    @wraps(present)
    def call(*args: Any, **kwargs: Any) -> Any:
        if clash is None or len(args) <= clash[0] or not isinstance(args[clash[0]], clash[1]):
            try:
                return present(*args, **kwargs)
            except TypeError as error:
                raised_inside = error.__traceback__ is not None and error.__traceback__.tb_next is not None
                if raised_inside:
                    raise
        bound = int(present.__code__.co_varnames[0] in ("self", "cls"))
        adapt = getattr(import_module(f"{PACKAGE}._legacy.signatures"), adapter)
        return adapt(partial(present, *args[:bound]), *args[bound:], **kwargs)

    vars(call)["adapter"] = adapter
    return call


class _AdapterSignature:
    """What `inspect.signature` shows for a class whose adapter takes every call: the old parameters, and any keyword."""

    def __init__(self, owner: type, adapter: str) -> None:
        self._owner, self._adapter = owner, adapter

    def __get__(self, instance: object, owner: type) -> Signature:
        inspect = import_module("inspect")  # slow, so not at start-up
        adapt = getattr(import_module(f"{PACKAGE}._legacy.signatures"), self._adapter)
        if owner is not self._owner or inspect.getfullargspec(adapt).varkw is None:
            raise AttributeError("__signature__")
        signature: Signature = inspect.signature(partial(adapt, None))
        return signature


_install()
