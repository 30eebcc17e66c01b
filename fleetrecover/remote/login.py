"""Logging in: which keys are offered, and in which order, as ssh(1) does it (sshconnect2.c, pubkey_prepare).

1. certificates (CertificateFile, and KEY-cert.pub beside each key);
2. keys of the agent that are configured, also when only their public half is here, or a file that cannot be read;
3. the agent's other keys, unless IdentitiesOnly is set;
4. configured keys whose private half is in a file. One with a passphrase comes last, and only if the server would take it.

The order matters: a server hangs up after some six keys that it does not know. After the keys come keyboard-interactive
and password.
"""

import base64
import binascii
import os
import socket
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import paramiko
from cryptography.hazmat.primitives.serialization import load_ssh_private_key
from paramiko.agent import AgentKey, AgentSSH
from paramiko.auth_handler import AuthHandler
from paramiko.common import cMSG_USERAUTH_REQUEST
from paramiko.pkey import PublicBlob, UnknownKeyType

from fleetrecover import limits
from fleetrecover.language import _, format_text
from fleetrecover.remote import failures
from fleetrecover.remote.config.settings import Target
from fleetrecover.remote.credentials import Account, Credentials, Dialogue, SecretKind
from fleetrecover.remote.reach import Reach, record_connection_stage

_CERTIFICATE = "-cert-v01@openssh.com"
_LOCKED = _("it has a passphrase, and the agent does not hold it")
_KEY, _INTERACTIVE, _PASSWORD = "publickey", "keyboard-interactive", "password"
_MOST_FACTORS = 3


@dataclass(frozen=True)
class OfferedKey:
    """A key to offer. `name` identifies it without revealing it."""

    name: str
    key: paramiko.PKey


@dataclass(frozen=True)
class _Identity:
    """A configured key: its path, its public half if known, and its private half or the reason why that is unusable."""

    path: Path
    blob: bytes | None
    private: paramiko.PKey | str


class Keys:
    """Our own keys and agents, each asked once for all connections. Nothing secret of them is ever logged.

    `useless` are the targets that take none of them, where they would only count as failed attempts.
    """

    def __init__(self) -> None:
        self.useless: set[Target] = set()
        self._lock = threading.Lock()
        self._loaded: dict[Path, paramiko.PKey | str] = {}
        self._agents: dict[str, list[paramiko.PKey]] = {}

    def list_keys_to_offer(self, target: Target, *, required: bool = True) -> Iterator[OfferedKey]:
        """Yield the keys for a target, in order. LoginFailed if a key of the inventory is `required` and cannot be used."""
        identities = [self._load_identity(path) for path in target.keys]
        agent = self._list_agent_keys(target.agent) if target.agent else []
        held = {key.asbytes(): key for key in agent}
        if target.must_load and required:
            for identity in identities:
                if isinstance(identity.private, str) and identity.private is not _LOCKED and identity.blob not in held:
                    raise failures.unusable_key_error(target, identity.path, identity.private)
        yield from self._list_certified_keys(target, identities, held)
        known = {identity.blob: identity for identity in identities if identity.blob is not None}
        for key in agent:
            found = known.get(_agent_key_blob(key)) or known.get(key.asbytes())
            if found is not None:
                yield OfferedKey(_("{path} (from the agent)", path=found.path), key)
        for key in () if target.only_keys else agent:
            if _agent_key_blob(key) not in known and key.asbytes() not in known:
                yield OfferedKey(_("agent: {comment}", comment=key.comment or key.get_name()), key)
        for identity in identities:
            if not isinstance(identity.private, str) and identity.blob not in held:
                yield OfferedKey(str(identity.path), identity.private)

    def _list_locked_keys(self, target: Target) -> list[_Identity]:
        """Return the configured keys that need a passphrase and that the agent does not hold."""
        held = {key.asbytes() for key in self._list_agent_keys(target.agent)} if target.agent else set()
        identities = (self._load_identity(path) for path in target.keys)
        return [each for each in identities if each.private is _LOCKED and each.blob not in held]

    def _unlock_key(self, path: Path, dialogue: Dialogue) -> bool:
        """Load a key with its passphrase, for all connections. Return whether that worked."""
        while (passphrase := dialogue.obtain_secret(Account(SecretKind.PASSPHRASE, str(path)))) is not None:
            key = self._load_private_key(path)
            if key is _LOCKED:  # else another connection has unlocked it meanwhile
                key = _read_private_key(path, os.fsencode(passphrase))
            if key is not _LOCKED:
                with self._lock:
                    self._loaded[path] = key
                dialogue.mark_accepted()
                return not isinstance(key, str)
        return False

    def describe_unusable_keys(self, target: Target) -> list[str]:
        """Return the configured keys that could not be offered, each with the reason."""
        held = {key.asbytes() for key in self._list_agent_keys(target.agent)} if target.agent else set()
        rows = [self._load_identity(path) for path in target.keys]
        return [
            format_text("{}: {}", i.path, i.private) for i in rows if isinstance(i.private, str) and i.blob not in held
        ]

    def _list_certified_keys(
        self, target: Target, identities: list[_Identity], held: dict[bytes, paramiko.PKey]
    ) -> Iterator[OfferedKey]:
        """Yield a signing key for each certificate: the one it was made for, from a file or the agent."""
        beside = (i.path.with_name(f"{i.path.name.removesuffix('.pub')}-cert.pub") for i in identities)
        for path in dict.fromkeys([*target.certificates, *beside]):
            certificate = _read_public_key(path)
            if certificate is None or not certificate.key_type.endswith(_CERTIFICATE):
                continue
            inner = _extract_certified_key(certificate)
            signer = next((i.private for i in identities if i.blob == inner and not isinstance(i.private, str)), None)
            signer = held.get(inner, signer)
            if signer is not None:
                yield OfferedKey(str(path), _Certified(signer, certificate))

    def _load_identity(self, path: Path) -> _Identity:
        private = self._load_private_key(path)
        if not isinstance(private, str):
            return _Identity(path, private.asbytes(), private)
        public = _read_public_key(path) or _read_public_key(path.with_name(path.name + ".pub"))
        blob = public.key_blob if public is not None else _read_embedded_public_key(path)
        return _Identity(path, blob, private)

    def _load_private_key(self, path: Path) -> paramiko.PKey | str:
        with self._lock:
            if path not in self._loaded:
                self._loaded[path] = _read_private_key(path)
            return self._loaded[path]

    def _list_agent_keys(self, path: str) -> list[paramiko.PKey]:
        """Return the keys of the agent at a socket, asked for once; none if there is no agent."""
        with self._lock:
            if path not in self._agents:
                found: list[paramiko.PKey] = []
                with suppress(paramiko.SSHException, OSError):
                    found = list(_Agent(path).get_keys())
                self._agents[path] = found
            return self._agents[path]


class _Certified:
    """A key that shows a certificate and signs with the private half that it was made for."""

    def __init__(self, signer: paramiko.PKey, certificate: PublicBlob) -> None:
        self.public_blob = certificate
        self._signer = signer

    def get_name(self) -> str:
        """Return the certificate's kind."""
        return str(self.public_blob.key_type)

    def sign_ssh_data(self, data: bytes, algorithm: str | None = None) -> Any:
        """Sign, as the plain key does."""
        return self._signer.sign_ssh_data(data, algorithm)


class _Agent(AgentSSH):  # type: ignore[misc]
    """The agent that listens at `path`. Several connections may sign with it at once: they take turns."""

    def __init__(self, path: str) -> None:
        super().__init__()
        self._turn = threading.Lock()
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        sock.settimeout(limits.AGENT)
        try:
            sock.connect(path)
            self._connect(sock)
        except BaseException:
            sock.close()
            raise
        for key in self._keys:
            if key.get_name().endswith(_CERTIFICATE):
                # Paramiko would offer the plain key under the certificate's name.
                key.public_blob = PublicBlob(key.get_name(), key.blob)

    def _send_message(self, message: Any) -> Any:
        with self._turn:
            return super()._send_message(message)


class _Unanswered(paramiko.SSHException):  # type: ignore[misc]
    """Ends a login whose question has no answer. An empty one would count as a wrong password."""


class _KeyQuery(AuthHandler):  # type: ignore[misc]
    """Asks whether a server would take a public key, without signing (RFC 4252, 7). Paramiko itself always signs."""

    def __init__(self, transport: paramiko.Transport, user: str, blob: bytes) -> None:
        super().__init__(transport)
        self.username, self.auth_method, self.auth_event = user, _KEY, threading.Event()
        self._blob = blob
        self._acceptable = False

    def would_accept(self) -> bool:
        """Send the question, and return the answer."""
        self.transport.auth_handler = self
        self._request_auth()
        with suppress(paramiko.AuthenticationException):
            self.wait_for_response(self.auth_event)
        return self._acceptable

    def _parse_service_accept(self, __: paramiko.Message) -> None:
        kind = paramiko.Message(self._blob).get_text()
        request = paramiko.Message()
        request.add_byte(cMSG_USERAUTH_REQUEST)
        request.add(self.username, "ssh-connection", _KEY, False, "rsa-sha2-256" if kind == "ssh-rsa" else kind)
        request.add_string(self._blob)
        self.transport._send_message(request)

    def _parse_userauth_info_request(self, __: paramiko.Message) -> None:
        self._acceptable = True  # SSH_MSG_USERAUTH_PK_OK has the number of this message
        self.auth_event.set()


class Login:
    """Offers keys, then passwords, until the server lets us in; given to Paramiko as `auth_strategy`.

    `tried` names the keys that were offered; `rsa_refused`: an RSA key was among them; `only_sha1` is how the server calls
    itself if it takes RSA keys with SHA-1 alone. `wants_password`: it has offered to take one. `again`: it hung up before
    it had judged a password, so a new connection may succeed. `cut_off`: it hung up on the keys.
    `old_for_certificate`: it was offered an RSA certificate under a name that it cannot know.
    """

    def __init__(self, target: Target, keys: Keys, dialogue: Dialogue | None = None) -> None:
        self.tried: list[str] = []
        self.why = ""
        self.rsa_refused = False
        self.only_sha1 = ""
        self.wants_password = False
        self.again = False
        self.cut_off = False
        self.old_for_certificate = False
        self._messages: list[str] = []
        self._target = target
        self._keys = keys
        self._dialogue = dialogue or Dialogue(Credentials(), None)
        self._dialogue.banner = lambda: "\n".join(dict.fromkeys(self._messages))

    @contextmanager
    def _capture_banner(self, transport: paramiko.Transport) -> Iterator[None]:
        """Keep the banner that comes with a request. Paramiko forgets it at the next one, or when the server hangs up."""
        try:
            yield
        finally:
            if banner := getattr(transport.auth_handler, "banner", None):
                self._messages.append(banner.decode("utf-8", "replace"))

    def authenticate(self, transport: paramiko.Transport) -> None:
        """Log in, or raise AuthenticationException."""
        record_connection_stage(self._target.label, Reach.SERVER)
        try:
            needed = None if self._target in self._keys.useless else self._offer_keys(transport)
            without_key = needed is None
            if needed is None:
                needed = self._query_auth_methods(transport)
        except paramiko.SSHException, EOFError, OSError:
            self.again = self._dialogue.answered  # LoginGraceTime may have ended while a passphrase was typed
            self.cut_off = bool(self.tried)
            raise
        for __ in range(_MOST_FACTORS):
            if not needed:
                if without_key and self.wants_password:
                    self._keys.useless.add(self._target)
                return
            if _INTERACTIVE in needed or _PASSWORD in needed:
                needed = self._offer_password(transport, needed)
            elif _KEY in needed and self.wants_password:  # AuthenticationMethods password,publickey
                needed, without_key = self._offer_keys(transport), False
            else:
                break
            if needed is None:
                break
        raise paramiko.AuthenticationException(_("no key was accepted"))

    def _offer_keys(self, transport: paramiko.Transport) -> list[str] | None:
        """Return the methods that the server still requires after it has taken a key, or None if it takes none."""
        for offer in self._list_keys_to_offer(transport):
            self.tried.append(offer.name)
            try:
                with self._capture_banner(transport):
                    more: list[str] = transport.auth_publickey(self._target.user, offer.key)
            except paramiko.BadAuthenticationType as error:
                self.why = _("the server accepts only {allowed_types}", allowed_types=", ".join(error.allowed_types))
                return None
            except paramiko.AuthenticationException as error:
                self._record_key_refusal(offer, error, transport)
                if not transport.is_active():
                    raise
                continue
            if more:
                self.why = _(
                    "the key {offer} was accepted, but the server also requires {methods}",
                    offer=offer.name,
                    methods=", ".join(more),
                )
            return more
        return None

    def _list_keys_to_offer(self, transport: paramiko.Transport) -> Iterator[OfferedKey]:
        """Yield the keys that are ready, then those that the server would take and that a passphrase unlocks."""
        target, keys = self._target, self._keys
        locked = keys._list_locked_keys(target)
        # `init` copies a key's path from cluster.yml, which may have been written on another workstation.
        is_elsewhere = target.must_load and not any(os.path.lexists(path) for path in target.keys)
        yield from keys.list_keys_to_offer(
            target, required=not (is_elsewhere and self._dialogue.can_answer(target.account))
        )
        for identity in locked:
            if self._dialogue.can_answer(Account(SecretKind.PASSPHRASE, str(identity.path))):
                # A certificate may be accepted where its plain key is not.
                is_certified = target.certificates or Path(f"{identity.path}-cert.pub").exists()
                if (
                    identity.blob
                    and not is_certified
                    and not _KeyQuery(transport, target.user, identity.blob).would_accept()
                ):
                    self.tried.append(str(identity.path))
                    continue
                if keys._unlock_key(identity.path, self._dialogue):
                    yield from (offer for offer in keys.list_keys_to_offer(target) if offer.name not in self.tried)
                    continue
            if target.must_load:
                raise failures.unusable_key_error(target, identity.path, _LOCKED)

    def _query_auth_methods(self, transport: paramiko.Transport) -> list[str]:
        """Return the methods that the server offers, or none if it lets us in without any."""
        try:
            with self._capture_banner(transport):
                return list(transport.auth_none(self._target.user))
        except paramiko.BadAuthenticationType as error:
            return list(error.allowed_types)

    def _offer_password(self, transport: paramiko.Transport, methods: Sequence[str]) -> list[str] | None:
        """Return the methods that the server still requires after it has taken a password, or None if it takes none."""
        self.wants_password = True
        interactive = _INTERACTIVE in methods  # first, as in ssh: it is the one that can ask for a second factor
        while self._dialogue.can_answer(self._target.account):
            questions: list[str] = []
            try:
                with self._capture_banner(transport):
                    if interactive:
                        transport.auth_timeout = None  # it would count the time for typing; the link has its own
                        more = transport.auth_interactive(
                            self._target.user, partial(self._answer_interactive_prompts, transport, questions)
                        )
                    else:
                        password = self._require_sendable_answer(
                            transport, self._dialogue.obtain_secret(self._target.account)
                        )
                        more = transport.auth_password(self._target.user, password, fallback=False)
            except paramiko.AuthenticationException:
                if not transport.is_active():
                    raise
                self._dialogue.mark_refused()
                if interactive and not questions:  # sshd offers the method also when it has nothing to ask with
                    if _PASSWORD not in methods:
                        self.wants_password = False
                        return None
                    interactive = False
            else:
                self._dialogue.mark_accepted()
                return list(more)
        return None

    def _answer_interactive_prompts(
        self, transport: paramiko.Transport, asked: list[str], _title: str, message: str, fields: list[tuple[str, bool]]
    ) -> list[str]:
        """Answer the questions of keyboard-interactive, and add them to `asked`."""
        self._messages.append(message)
        asked += [question for question, __ in fields]
        account = self._target.account
        return [
            self._require_sendable_answer(transport, self._dialogue.answer_question(account, text, echo=echo))
            for text, echo in fields
        ]

    def _require_sendable_answer(self, transport: paramiko.Transport, answer: str | None) -> str:
        """Return an answer that can be sent. Raises SSHException if there is none, or if the server has stopped waiting."""
        if answer is None:
            raise _Unanswered
        if not transport.is_active() or transport.sock.ended:
            self._dialogue.mark_unsent()
            self.again = True
            raise _Unanswered
        return answer

    def describe_unusable_keys(self) -> list[str]:
        """What was configured and could not be offered, with the reasons."""
        return self._keys.describe_unusable_keys(self._target)

    def _record_key_refusal(self, offer: OfferedKey, error: Exception, transport: paramiko.Transport) -> None:
        """Remember why a key was refused; for an RSA key it may only be that its signature was too new."""
        self.why = "" if str(error).startswith(("Authentication failed", "Unable to agree")) else str(error)
        if "rsa" in offer.key.get_name():
            self.rsa_refused = True
            self.only_sha1 = failures.describe_sha1_only_server(transport)
            if offer.key.get_name().endswith(_CERTIFICATE):
                self.old_for_certificate = failures.is_openssh_before(transport, (7, 8))


def _agent_key_blob(key: AgentKey) -> bytes:
    return bytes(key.blob)


def _read_private_key(path: Path, passphrase: bytes | None = None) -> paramiko.PKey | str:
    """Return the private key in a file, without a certificate beside it; or why it cannot be used."""
    try:
        key = _read_ecdsa_key(path, passphrase) or paramiko.PKey.from_path(path, passphrase)
        key.public_blob = None
        return key
    except paramiko.PasswordRequiredException:
        return _LOCKED
    except TypeError:  # what cryptography raises for an encrypted key, in some of its versions
        return _LOCKED
    except FileNotFoundError:
        return _("there is no such file")
    except (OSError, ValueError, paramiko.SSHException, UnknownKeyType) as error:
        if passphrase is not None and isinstance(error, ValueError):  # the passphrase is wrong
            return _LOCKED
        if _read_public_key(path) is not None:
            return _("it is a public key, and the agent does not hold the private one")
        return str(error) or type(error).__name__


def _read_ecdsa_key(path: Path, passphrase: bytes | None) -> paramiko.PKey | None:
    """Return the key if the file has an ECDSA key in OpenSSH's format. Paramiko 5.1 misreads one that has no padding."""
    public = _read_embedded_public_key(path)
    if public is None or not paramiko.Message(public).get_binary().startswith(b"ecdsa-"):
        return None
    private = load_ssh_private_key(path.read_bytes(), passphrase)
    return paramiko.ECDSAKey(vals=(private, private.public_key()))


def _read_public_key(path: Path) -> PublicBlob | None:
    """Return the public key or certificate in a file, if it holds one."""
    with suppress(OSError, ValueError, binascii.Error, UnicodeDecodeError, paramiko.SSHException):
        return PublicBlob.from_string(path.read_text())
    return None


def _read_embedded_public_key(path: Path) -> bytes | None:
    """Return the unencrypted public key from the header of an OpenSSH private key."""
    with suppress(OSError, ValueError, binascii.Error, UnicodeDecodeError):
        lines = path.read_text().strip().splitlines()
        if not lines or lines[0] != "-----BEGIN OPENSSH PRIVATE KEY-----":
            return None
        message = paramiko.Message(base64.b64decode("".join(lines[1:-1])))
        if message.get_bytes(15) != b"openssh-key-v1\0":
            return None
        for __ in ("cipher", _("key derivation"), _("its options")):
            message.get_binary()
        message.get_int()
        return bytes(message.get_binary())
    return None


def _extract_certified_key(certificate: PublicBlob) -> bytes:
    """Return the plain public key that a certificate is for (PROTOCOL.certkeys)."""
    fields = {"ssh-rsa": 2, "ssh-ed25519": 1, "sk-ssh-ed25519": 2, "sk-ecdsa-sha2-nistp256": 3, "ssh-dss": 4}
    kind = certificate.key_type.removesuffix(_CERTIFICATE)
    message = paramiko.Message(certificate.key_blob)
    message.get_binary()
    message.get_binary()  # the nonce
    plain = paramiko.Message()
    plain.add_string(f"{kind}@openssh.com" if kind.startswith("sk-") else kind)
    for __ in range(fields.get(kind, 2)):
        plain.add_string(message.get_binary())
    return bytes(plain.asbytes())
