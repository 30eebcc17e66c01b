"""etcd's programs in several versions, in a cache; nothing is installed.

Up to 3.5 they are unpacked from the distribution's packages or, for RKE1's old versions, from conda-forge's; from 3.6 on
they are built (`gobuild`); or someone gives a build.
"""

import contextlib
import errno
import functools
import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from fleetrecover.errors import InputError
from fleetrecover.lab import apt, conda, gobuild
from fleetrecover.lab.apt import Package
from fleetrecover.lab.rke import parse_version_tuple
from fleetrecover.lab.system import explain_unsupported_machine, run_program
from fleetrecover.language import _, join_text

Progress = Callable[[str], None]

DEFAULT_VERSION = "3.4.23"
NAMES = ("etcd-server", "etcd-client")
PROGRAMS = tuple(gobuild.PROGRAMS)

#: searched after apt's own suites; a mirror without one of them (Ubuntu's) just has no such index
DEBIAN_SUITES = ("bullseye", "bookworm", "trixie", "forky", "sid")

#: versions that RKE1 ran (or the nearest to them) and that no supported distribution has
FROM_CONDA = ("3.2.21", "3.3.10", "3.4.3")

#: versions of conda-forge's kubernetes-server that the lab runs, newest first
KUBERNETES_VERSIONS = ("1.34.3", "1.20.3")
KUBERNETES_PROGRAMS = ("kube-apiserver", "kube-controller-manager", "kubelet", "kubeadm")

_POOL = "pool/main/e/etcd"

#: known to exist in the pool for amd64: fetched without reading any index
KNOWN_PACKAGES = (
    Package(
        "etcd-server",
        "3.3.25+dfsg-6+b6",
        f"{_POOL}/etcd-server_3.3.25+dfsg-6+b6_amd64.deb",
        "26ebaf2c5482e1ded1c7d9a65a47d06cdb9dc99d78aa3c280ee61bae39d4e44c",
    ),
    Package(
        "etcd-client",
        "3.3.25+dfsg-6+b6",
        f"{_POOL}/etcd-client_3.3.25+dfsg-6+b6_amd64.deb",
        "df59b04f745046e77d27919bf50364b91a5dcacaa812fbcd946574f85b23fe1c",
    ),
    Package(
        "etcd-server",
        "3.4.23-4+b4",
        f"{_POOL}/etcd-server_3.4.23-4+b4_amd64.deb",
        "3a9445d4560ad6de1c375756b2a17d97713df44cbd20a658c871fe108af7ef5d",
    ),
    Package(
        "etcd-client",
        "3.4.23-4+b4",
        f"{_POOL}/etcd-client_3.4.23-4+b4_amd64.deb",
        "db3a484d5d924b50bf71f459ee544ecd7b11c25dc2f6becc0c50352d67299cc8",
    ),
    Package(
        "etcd-server",
        "3.5.16-4",
        f"{_POOL}/etcd-server_3.5.16-4_amd64.deb",
        "0875921bb0d023f2af9b8e15cdfbe417a03e65731345fb832c40f9c2dd72967b",
    ),
    Package(
        "etcd-client",
        "3.5.16-4",
        f"{_POOL}/etcd-client_3.5.16-4_amd64.deb",
        "7eb67e305ba2ce523a5a0b29bf88750ded3f724769c7111a83382b7909f9977b",
    ),
    Package(
        "etcd-server",
        "3.5.30-2",
        f"{_POOL}/etcd-server_3.5.30-2_amd64.deb",
        "11a4f7e350c5020b83edff5160a6063d4e56ac9cd014d21ce8916378bf96de79",
    ),
    Package(
        "etcd-client",
        "3.5.30-2",
        f"{_POOL}/etcd-client_3.5.30-2_amd64.deb",
        "1e66ad2aba4cba6842a1ac35d5c525e750102b8fb42748225bcb2e34d6595931",
    ),
)


class NotOffered(InputError):
    """This machine's package mirror lacks a version of etcd. `offered` are those that it has, oldest first."""

    def __init__(self, version: str, offered: Sequence[str]) -> None:
        self.offered = tuple(offered)
        listed = ", ".join(offered) or _("no version of it")
        super().__init__(
            _("this machine's package mirror has no etcd {version}; it has {offered}", version=version, offered=listed),
            hint=_(
                "choose with --etcd; {from_conda} come from {channel}",
                from_conda=", ".join(FROM_CONDA),
                channel=conda.CHANNEL,
            ),
        )


@dataclass(frozen=True)
class Programs:
    """The unpacked programs of one etcd version; `libc`: a newer C library's tree, where one is needed."""

    version: str
    files: tuple[Path, ...]
    libc: Path | None = None


def cache_directory() -> Path:
    """$FLEETRECOVER_CACHE, else /var/cache/fleetrecover for root, else ~/.cache/fleetrecover."""
    configured = os.environ.get("FLEETRECOVER_CACHE")
    if configured:
        return Path(configured).absolute()
    return Path("/var/cache/fleetrecover") if os.geteuid() == 0 else Path.home() / ".cache" / "fleetrecover"


def fetch_etcd_programs(version: str, progress: Progress) -> Programs:
    """The programs of one etcd version: from the cache, else from the pinned packages, else through the indexes."""
    if not re.fullmatch(r"\d+\.\d+\.\d+(\+[0-9a-f]{8})?", version):
        raise InputError(
            _("{version!r} is not an etcd version", version=version),
            hint=_("example: {default_version}", default_version=DEFAULT_VERSION),
        )
    target = _etcd_cache_directory(version)
    if not target.is_dir() and "+" in version:
        raise InputError(
            _("the custom build of etcd {version} is no longer cached", version=version),
            hint=_("pass it again with --etcd-binaries DIR"),
        )
    if not target.is_dir() and parse_version_tuple(version) >= gobuild.FIRST:
        gobuild.build_etcd(version, target, progress)
    elif not target.is_dir() and version in FROM_CONDA:
        progress(_("fetching etcd {version} from {channel}", version=version, channel=conda.CHANNEL))
        _copy_from_conda(f"etcd=={version}", ("etcd", "etcdctl"), target)
    elif not target.is_dir():
        progress(_("fetching etcd {version} from this machine's package mirror", version=version))
        _unpack_into(target, _download_etcd_packages(version))
    files = tuple(sorted((target / "usr/bin").glob("etcd*")))
    return Programs(version, files, _fetch_libc_if_too_old(files, progress))


def fetch_kubernetes_programs(version: str, progress: Progress = lambda __: None) -> Path:
    """Return the directory with KUBERNETES_PROGRAMS, downloading them first if needed. Raises InputError."""
    if version not in KUBERNETES_VERSIONS:
        raise InputError(
            _("the lab has no Kubernetes {version!r}", version=version),
            hint=_(
                "use --kubernetes-version {kubernetes_versions}",
                kubernetes_versions=join_text(_(" or "), KUBERNETES_VERSIONS),
            ),
        )
    target = cache_directory() / f"kubernetes-{version}-{apt.query_dpkg_architecture()}"
    if not target.is_dir():
        progress(_("fetching Kubernetes {version} from {channel}", version=version, channel=conda.CHANNEL))
        _copy_from_conda(f"kubernetes-server=={version}", KUBERNETES_PROGRAMS, target)
    return target / "usr/bin"


def fetch_containerd_2(progress: Progress) -> Path:
    """Return the directory with the programs of containerd 2, from the first suite that has it. Raises InputError."""
    target = cache_directory() / f"containerd-2-{apt.query_dpkg_architecture()}"
    if not target.is_dir():
        progress(_("fetching containerd 2 from this machine's package mirror"))
        _unpack_into(target, [_download_at_least("containerd", (2,))])
    return target / "usr/bin"


def _etcd_cache_directory(version: str) -> Path:
    return cache_directory() / f"etcd-{version}-{apt.query_dpkg_architecture()}"


def choose_etcd_version(etcd: str, binaries: Path | None) -> str:
    """The version to build a lab with: the one asked for, that of the programs in a directory, or this machine's default."""
    if binaries:
        return cache_custom_etcd_build(binaries)
    if etcd == DEFAULT_VERSION and not explain_unsupported_machine():
        return find_default_etcd_version()
    return etcd


@functools.cache
def find_default_etcd_version() -> str:
    """Return DEFAULT_VERSION if this machine's mirror has it, else the mirror's own etcd, else conda-forge's."""
    try:
        if not _etcd_cache_directory(DEFAULT_VERSION).is_dir():
            _unpack_into(_etcd_cache_directory(DEFAULT_VERSION), _download_etcd_packages(DEFAULT_VERSION))
    except NotOffered as error:
        packaged = [version for version in error.offered if parse_version_tuple(version) < gobuild.FIRST]
        return (packaged or FROM_CONDA)[-1]
    return DEFAULT_VERSION


def cache_custom_etcd_build(directory: Path) -> str:
    """Take etcd and etcdctl (and etcdutl) from `directory` into the cache; return the version to ask for them by.

    That is etcd's own and the beginning of a checksum, "3.6.8+0a1b2c3d": another build of the same version is another one.
    """
    missing = [name for name in ("etcd", "etcdctl") if not (directory / name).is_file()]
    if missing:
        programs = join_text(_(" and no "), missing)
        raise InputError(
            _("{directory} has no {missing}", directory=directory, missing=programs),
            hint=_("--etcd-binaries needs a directory with etcd and etcdctl"),
        )
    output = run_program([str(directory.absolute() / "etcd"), "--version"], check=False).stdout.decode(
        "utf-8", "replace"
    )
    version = re.search(r"^etcd Version: (\d+\.\d+\.\d+)", output, re.MULTILINE)
    if not version:
        raise InputError(
            _("{directory} did not report its version", directory=directory / "etcd"), hint=_("try `etcd --version`")
        )
    bodies = {path.name: path.read_bytes() for path in sorted(directory.glob("etcd*")) if path.name in PROGRAMS}
    digest = hashlib.sha256(b"".join(hashlib.sha256(body).digest() for body in bodies.values())).hexdigest()
    label = f"{version[1]}+{digest[:8]}"
    if not _etcd_cache_directory(label).is_dir():
        with create_directory_atomically(_etcd_cache_directory(label)) as tree:
            (tree / "usr/bin").mkdir(parents=True)
            for name, body in bodies.items():
                (tree / "usr/bin" / name).write_bytes(body)
                (tree / "usr/bin" / name).chmod(0o755)
    return label


def _copy_from_conda(package: str, programs: Sequence[str], target: Path) -> None:
    with create_directory_atomically(target) as tree:
        prefix = tree.with_name("prefix")
        conda.install_conda_packages([package], prefix)
        (tree / "usr/bin").mkdir(parents=True)
        for name in programs:
            shutil.copy(prefix / "bin" / name, tree / "usr/bin" / name)


def _download_etcd_packages(version: str) -> list[bytes]:
    sources = apt.read_apt_sources()
    if not sources:
        raise InputError(_("apt is not configured with any archive"), hint=_("see /etc/apt/sources.list"))
    known_packages = (
        [package for package in KNOWN_PACKAGES if package.upstream == version]
        if apt.query_dpkg_architecture() == "amd64"
        else []
    )
    if known_packages:
        bodies = [_download_from_any_mirror(package, apt.list_mirror_urls(sources)) for package in known_packages]
        if all(body is not None for body in bodies):
            return [body for body in bodies if body is not None]
    return _fetch_through_indexes(version, sources)


def _download_from_any_mirror(package: Package, mirrors: Sequence[str]) -> bytes | None:
    for mirror in mirrors:
        body = apt.download_url(f"{mirror}/{package.path}", package.sha256)
        if body is not None:
            return body
    return None


def _fetch_through_indexes(version: str, sources: Sequence[apt.Source]) -> list[bytes]:
    seen: set[str] = set()
    for mirror, found in _search_package_indexes(sources, NAMES):
        seen |= {package.upstream for package in found}
        wanted = {package.name: package for package in found if package.upstream == version}
        if set(wanted) == set(NAMES):
            bodies = [_download_from_any_mirror(package, [mirror]) for package in wanted.values()]
            if all(body is not None for body in bodies):
                return [body for body in bodies if body is not None]
    raise NotOffered(version, sorted(seen, key=parse_version_tuple))


def _search_package_indexes(sources: Sequence[apt.Source], names: Sequence[str]) -> Iterator[tuple[str, list[Package]]]:
    """(mirror, packages of these names) for one suite after another, apt's own suites first."""
    for mirror in apt.list_mirror_urls(sources):
        for suite in dict.fromkeys([*apt.list_base_suites(sources), *DEBIAN_SUITES]):
            yield mirror, apt.query_packages(mirror, suite, names)


def _unpack_into(target: Path, packages: Sequence[bytes]) -> None:
    with create_directory_atomically(target) as tree:
        for number, body in enumerate(packages):
            archive = tree.with_name(f"{number}.deb")
            archive.write_bytes(body)
            run_program(["dpkg-deb", "-x", str(archive), str(tree)])


@contextlib.contextmanager
def create_directory_atomically(target: Path) -> Iterator[Path]:
    """Yield a temporary path that is renamed to `target` at the end, so a killed process leaves no partial target."""
    target.parent.mkdir(parents=True, exist_ok=True)
    place = Path(tempfile.mkdtemp(prefix=".new-", dir=target.parent))
    try:
        yield place / "tree"
        with contextlib.suppress(FileExistsError):  # another process was quicker
            _rename_unless_exists(place / "tree", target)
    finally:
        shutil.rmtree(place)


def _rename_unless_exists(source: Path, target: Path) -> None:
    try:
        source.rename(target)
    except OSError as error:
        if error.errno == errno.ENOTEMPTY:
            raise FileExistsError(str(target)) from error
        raise


def parse_required_glibc(program: bytes) -> tuple[int, ...]:
    """The newest symbol version of glibc that an ELF file names, such as (2, 34)."""
    found = re.findall(rb"GLIBC_(\d+(?:\.\d+)+)\0", program)
    return max((parse_version_tuple(text.decode()) for text in found), default=(0,))


def _fetch_libc_if_too_old(files: Sequence[Path], progress: Progress) -> Path | None:
    """The tree of a C library new enough for the programs, when this machine's own is too old."""
    needed = max((parse_required_glibc(path.read_bytes()) for path in files), default=(0,))
    own = parse_version_tuple((os.confstr("CS_GNU_LIBC_VERSION") or "glibc 0").split()[-1])
    if needed <= own:
        return None
    target = cache_directory() / f"libc-{'.'.join(map(str, needed))}-{apt.query_dpkg_architecture()}"
    if not target.is_dir():
        progress(_("fetching a newer C library for it"))
        _unpack_into(target, [_download_at_least("libc6", needed)])
    return target


def _download_at_least(name: str, needed: tuple[int, ...]) -> bytes:
    for mirror, found in _search_package_indexes(apt.read_apt_sources(), (name,)):
        for package in found:
            body = (
                _download_from_any_mirror(package, [mirror])
                if parse_version_tuple(package.upstream) >= needed
                else None
            )
            if body is not None:
                return body
    raise InputError(
        _(
            "no package of {name} {needed} or newer is on this machine's mirror",
            name=name,
            needed=".".join(map(str, needed)),
        )
    )
