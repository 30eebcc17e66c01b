"""Check that every host has the image from which its etcd would be recreated."""

from collections.abc import Iterator

from fleetrecover.checks.base import Check, Observed, diagnosis_findings
from fleetrecover.cluster.instances import own_container
from fleetrecover.diagnosis.advice import pull_image_advice
from fleetrecover.diagnosis.finding import Finding, FindingType, Severity, finding_codes_of_check
from fleetrecover.diagnosis.rules.distributions import NO_BINARIES
from fleetrecover.language import N_, _, join_text

IMAGE_MISSING = FindingType(
    "image-missing",
    Severity.ERROR,
    N_("{node} does not have the image {image}, which is needed to recreate its etcd"),
    "{pull}",
    check="image",
)

IMAGE_ON_OTHER_HOST = IMAGE_MISSING.with_wording(
    IMAGE_MISSING.message,
    N_("{pull}; otherwise a recovery has to copy it from {donor}, which takes time"),
    severity=Severity.WARNING,
)

IMAGE_DIFFERS = FindingType(
    "image-differs",
    Severity.INFO,
    N_("the image {image} differs between hosts: {versions}"),
    N_("pull it again on all hosts, or pin it by digest"),
    check="image",
)

CODES = finding_codes_of_check("image")


def list_etcd_images(observed: Observed) -> tuple[str, ...]:
    """Return the distinct images of the hosts' etcd containers."""
    survey = observed.survey
    own = (own_container(survey, node) for node in survey.nodes)
    return tuple(dict.fromkeys(each.image for each in own if each is not None and each.image and each.server is None))


def image_findings(observed: Observed) -> Iterator[Finding]:
    """Yield an error for an image that no host has, a warning if another host has it, and a note if its IDs differ."""
    for node in observed.survey.nodes:
        own = own_container(observed.survey, node)
        has = observed.images.get(node.name)
        if own is None or has is None or own.image not in has or has[own.image]:
            continue
        donors = [name for name, images in observed.images.items() if images.get(own.image)]
        pull = pull_image_advice(observed.survey, node, own.image)
        if donors:
            yield IMAGE_ON_OTHER_HOST.build_finding(node.name, image=own.image, pull=pull, donor=donors[0])
        else:
            yield IMAGE_MISSING.build_finding(node.name, image=own.image, pull=pull)
    yield from _image_mismatch_findings(observed)
    yield from diagnosis_findings(observed, [NO_BINARIES.code], Severity.ERROR)


def _image_mismatch_findings(observed: Observed) -> Iterator[Finding]:
    for image in list_etcd_images(observed):
        hosts: dict[str, list[str]] = {}
        for name, images in observed.images.items():
            if found := images.get(image):
                hosts.setdefault(found, []).append(name)
        if len(hosts) > 1:
            sides = join_text(
                _(" and "),
                (
                    _("{subject} on {hosts}", subject=identifier[:19], hosts=", ".join(names))
                    for identifier, names in hosts.items()
                ),
            )
            yield IMAGE_DIFFERS.build_finding(None, image=image, versions=sides)


CHECK = Check("image", _("etcd's image on all hosts"), image_findings, CODES)
