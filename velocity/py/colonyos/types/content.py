"""Logs, files, labels and snapshots."""

from dataclasses import dataclass, field
from datetime import datetime

from velocity.py.colonyos.constants import ZERO_TIME
from velocity.py.colonyos.serialization.json_object import JSONObject


@dataclass
class Log(JSONObject):
    """A log line written by an executor.

    Attributes:
        processid: The process's id, or `""`.
        colonyname: The colony's name.
        executorname: The executor's name.
        message: The text.
        timestamp: The writer's time, by convention Unix time in nanoseconds.
    """

    processid: str = ""
    colonyname: str = ""
    executorname: str = ""
    message: str = ""
    timestamp: int = 0


@dataclass
class S3Object(JSONObject):
    """The location of a file in an S3 object store, and the credentials to read it.

    Attributes:
        server: The host.
        port: The port.
        tls: Whether to connect with TLS.
        accesskey: The access key.
        secretkey: The secret key.
        region: The region.
        encryptionkey: The key that encrypts the content.
        encryptionalg: The encryption algorithm.
        object: The object's name.
        bucket: The bucket's name.
    """

    server: str = ""
    port: int = 0
    tls: bool = False
    accesskey: str = ""
    secretkey: str = ""
    region: str = ""
    encryptionkey: str = ""
    encryptionalg: str = ""
    object: str = ""
    bucket: str = ""


@dataclass
class Reference(JSONObject):
    """The location of a file's content.

    Attributes:
        protocol: Always `"s3"` when read from the database.
        s3object: The object that holds the content.
    """

    protocol: str = ""
    s3object: S3Object = field(default_factory=S3Object)


@dataclass
class File(JSONObject):
    """The metadata of one revision of a file.

    Files with the same colony, label and name are revisions of one file.

    Attributes:
        fileid: The revision's id.
        colonyname: The colony's name.
        label: A path such as `/a/b`.
        name: The file's name.
        size: The size in bytes.
        sequencenr: A number set by the database. The newest revision has the highest.
        checksum: The checksum of the content.
        checksumalg: The checksum algorithm.
        ref: The location of the content.
        added: The time the revision was added, set by the database.
    """

    fileid: str = ""
    colonyname: str = ""
    label: str = ""
    name: str = ""
    size: int = 0
    sequencenr: int = 0
    checksum: str = ""
    checksumalg: str = ""
    ref: Reference = field(default_factory=Reference)
    added: datetime = ZERO_TIME


@dataclass
class FileData(JSONObject):
    """The information needed to download a file.

    Attributes:
        name: The file's name.
        checksum: The checksum of the content.
        size: The size in bytes.
        s3filename: The name of the S3 object.
    """

    name: str = ""
    checksum: str = ""
    size: int = 0
    s3filename: str = ""


@dataclass
class Label(JSONObject):
    """A label that groups files.

    Attributes:
        name: A path such as `/a/b`.
        files: The number of revisions with this label.
    """

    name: str = ""
    files: int = 0


@dataclass
class Snapshot(JSONObject):
    """The newest revisions of the files at or below a label at one point in time.

    Attributes:
        snapshotid: The snapshot's id.
        colonyname: The colony's name.
        label: The label.
        name: A name that is unique in the colony.
        fileids: The ids of the revisions.
        added: The time the snapshot was taken.
    """

    snapshotid: str = ""
    colonyname: str = ""
    label: str = ""
    name: str = ""
    fileids: list[str] = field(default_factory=list)
    added: datetime = ZERO_TIME
