"""Edits to a definition of any runtime that let it leave its host: into a snapshot, and from there onto a new host."""

from collections.abc import Mapping
from dataclasses import replace

from fleetrecover.docker.argv import mask_spec_secrets
from fleetrecover.docker.etcd_config import set_etcd_flags
from fleetrecover.docker.parts import Pairs
from fleetrecover.docker.spec import ContainerSpec
from fleetrecover.errors import Unsupported
from fleetrecover.facts import ROLE_LABEL, RUN_LABEL, Definition
from fleetrecover.language import _
from fleetrecover.systemd.rewrite import unit_to_container_spec, with_argv_and_env
from fleetrecover.systemd.unit import UnitSpec

_MASK = "***"


def without_secrets(definition: Definition) -> tuple[Definition, tuple[str, ...]]:
    """Remove every setting that may hold a secret. Return the rest, and the names of the removed settings.

    Raises Unsupported if a secret is part of a shell script, which cannot be run without it.
    """
    if isinstance(definition, UnitSpec):
        spec, omitted = _container_without_secrets(unit_to_container_spec(definition))
        unit = replace(with_argv_and_env(definition, spec), settings="", run="", role="")
        return unit, (*omitted, *([_("the unit file")] if definition.settings else []))
    return _container_without_secrets(definition)


def _container_without_secrets(spec: ContainerSpec) -> tuple[ContainerSpec, tuple[str, ...]]:
    hidden = mask_spec_secrets(spec)
    omitted: list[str] = []

    def drop_secret_pairs(kind: str, found: Pairs) -> Pairs:
        omitted.extend(f"{kind} {name}" for name, value in found if _MASK in value)
        return tuple((name, value) for name, value in found if _MASK not in value)

    def drop_secret_words(found: tuple[str, ...] | None) -> tuple[str, ...] | None:
        kept: list[str] = []
        for word in found or ():
            if _MASK not in word:
                kept.append(word)
            elif word.startswith("-") or word == _MASK:
                omitted.append(word.partition("=")[0] if word != _MASK else kept.pop())
            else:
                raise Unsupported(_("its command contains a secret that cannot be separated from it"))
        return None if found is None else tuple(kept)

    omitted += [entry.partition("=")[0] for entry in hidden.env if _MASK in entry]
    # A health check or a volume's options can contain a password in any form.
    omitted += [_("the health check")] if spec.healthcheck else []
    plain_mounts = tuple(replace(mount, options=()) if mount.kind == "volume" else mount for mount in spec.mounts)
    omitted += [_("volume options")] if plain_mounts != spec.mounts else []
    image = spec.from_image
    if image is not None:
        inherited = mask_spec_secrets(ContainerSpec("", env=image.env)).env
        image = replace(image, env=tuple(each for each in inherited if _MASK not in each), labels=(), healthcheck=None)
    made = replace(
        hidden,
        env=tuple(entry for entry in hidden.env if _MASK not in entry),
        labels=tuple(
            pair for pair in drop_secret_pairs("label", hidden.labels) if pair[0] not in (RUN_LABEL, ROLE_LABEL)
        ),
        annotations=drop_secret_pairs("annotation", hidden.annotations),
        log_opts=drop_secret_pairs(_("log option"), hidden.log_opts),
        entrypoint=drop_secret_words(hidden.entrypoint),
        command=drop_secret_words(hidden.command),
        healthcheck=None,
        mounts=plain_mounts,
        from_image=image,
        image_id="",
    )
    return made, tuple(omitted)


def with_flags(definition: Definition, values: Mapping[str, str | None]) -> Definition:
    """Set etcd's flags by name; None removes one. Raises Unsupported for a command that cannot be edited."""
    if isinstance(definition, UnitSpec):
        return with_argv_and_env(definition, set_etcd_flags(unit_to_container_spec(definition), values))
    return set_etcd_flags(definition, values)


def with_image(definition: Definition, image: str) -> Definition:
    """Replace a container's image. A service, which runs the host's own program, is returned unchanged."""
    return definition if isinstance(definition, UnitSpec) else replace(definition, image=image, image_id="")
