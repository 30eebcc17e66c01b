"""Handlers for steps that prepare a host or only send commands."""

import io
import posixpath
from functools import partial
from pathlib import Path
from typing import Any

from fleetrecover import bounds, steps as s
from fleetrecover.apply.driver import Driver
from fleetrecover.diagnosis.advice import pull_image_advice
from fleetrecover.errors import CommandFailed, InputError
from fleetrecover.inventory.rke_state import extract_etcd_certificates
from fleetrecover.language import _, format_text, pluralize
from fleetrecover.next_steps import then_again
from fleetrecover.shell import actions, probes
from fleetrecover.shell.base import LOST_HOLD
from fleetrecover.survey import rke_state
from fleetrecover.util.files import read_bytes
from fleetrecover.util.parsing import load_json


def run_action_step(driver: Driver, step: s.ActionStep) -> str:
    """Run a step that only sends commands."""
    driver.run_actions(step, step.actions(driver.runtime_for(step.node)), retry_transient=step.passing)
    return step.describe_result()


def ensure_image(driver: Driver, step: s.EnsureImage) -> str:
    """Copy the etcd image from another host if this host lacks it."""
    here, other = driver.runtime_for(step.node), driver.runtime_for(step.source)
    if driver.run_probe(step.node, here.has_image(step.image)):
        return _("already present")
    there = driver.run_probe(step.source, other.has_image(step.image))
    wanted = step.image if there and (not step.image_id or there == step.image_id) else step.image_id
    if not wanted or not driver.run_probe(step.source, other.has_image(wanted)):
        reason = _("the image {image} is missing here and on {source}", image=step.image, source=step.source)
        raise _missing_image_error(driver, step, reason)
    driver.events.note(
        _("{node}: copying the image {image} from {source}", node=step.node, image=step.image, source=step.source)
    )
    what = _("{image} from {source} to {node}", image=step.image, source=step.source, node=step.node)
    load = here.load_image(step.image, step.image_id)
    try:
        moved = driver.pipe_between_hosts(step, step.source, other.save_image(wanted), load, what)
    except CommandFailed as error:
        if error.exit_code == LOST_HOLD:
            raise
        # A source can run an image that it cannot export, as where containerd discards the layers. It must still serve.
        # A source that is lost raises another error. test_a_host_is_left_out_if_its_image_cannot_be_copied
        reason = _(
            "the image {image} could not be copied from {source} ({reason})",
            image=step.image,
            source=step.source,
            reason=error.reason,
        )
        raise _missing_image_error(driver, step, reason) from error
    return _("{image} from {source}, {moved:,.0f} MB", image=step.image, source=step.source, moved=moved / 1e6)


def _missing_image_error(driver: Driver, step: s.EnsureImage, reason: str) -> CommandFailed:
    """Return the failure of the host that lacks the image, with the command that fetches it there."""
    fetch = pull_image_advice(driver.survey, driver.survey.node(step.node), step.image)
    hint = then_again(fetch, is_routine=True)
    return CommandFailed(step.node, reason, exit_code=1, hint=hint)


def require_etcd_files(driver: Driver, step: s.CheckFiles) -> str:
    """Check that the files which etcd needs exist."""
    missing = driver.run_probe(step.node, probes.find_missing_files(step.files))
    if missing:
        reason = _("files that etcd needs are missing: {missing}", missing=", ".join(missing))
        raise CommandFailed(step.node, reason, exit_code=1, hint=step.hint or None)
    return pluralize(len(step.files), "file")


def install_certificates(driver: Driver, step: s.InstallCertificates) -> str:
    """Send each file over standard input, so that no key is in a script or the journal."""
    if step.from_host:
        for path in step.files:
            read, write = probes.read_file_head(path).command, actions.install_file(path, step.owner)
            driver.pipe_between_hosts(step, step.source, read, write, path, retry=True)
        return pluralize(len(step.files), "file")
    host = driver.survey.node(step.node).host
    bundle = rke_state.cached_rke_certificates(host, step.source) or read_like_certificates(Path(step.source))
    for path in step.files:
        content = bundle.get(posixpath.basename(path))
        if content is None:
            raise InputError(_("--like {like}: it no longer has {path}", like=step.source, path=path))
        driver.run_action_with_upload(step, actions.install_file(path, step.owner), partial(io.BytesIO, content))
    return pluralize(len(step.files), "file")


def read_like_certificates(like: Path | None) -> dict[str, bytes]:
    """Return the certificates in `--like`; none unless it is RKE's state file. Raises InputError, FormatError."""
    return {} if like is None else extract_etcd_certificates(read_like_file(like), str(like))


def read_like_file(like: Path) -> Any:
    """Return the document of `--like`. Raises InputError, FormatError."""
    try:
        return load_json(read_bytes(like, bounds.JSON), str(like))
    except OSError as error:
        raise InputError(format_text("--like {}: {}", like, error.strerror or error)) from error
