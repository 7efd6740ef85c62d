"""What a host launches: a firmware with its metadata, and the three blobs that it is to start."""

import hashlib
import struct
import uuid
from dataclasses import dataclass

DIGESTS = "7255371f-3a3b-4b04-927b-1da6efa8d454"


@dataclass
class Image:
    firmware: bytes
    kernel: bytes
    initrd: bytes = b"an initrd"
    command_line: bytes = b"nokaslr\0"

    def footer_entry(self, guid: str) -> int:
        """Returns the first word of an entry in the table at the firmware's end."""
        end = self.firmware.rindex(uuid.UUID(guid).bytes_le) + 16
        (length,) = struct.unpack_from("<H", self.firmware, end - 18)
        return int(struct.unpack_from("<I", self.firmware, end - length)[0])

    def metadata(self, guid: str, layout: str) -> list[tuple[int, ...]]:
        table = self.firmware[-self.footer_entry(guid) :]
        (length,) = struct.unpack_from("<I", table, 4)
        return list(struct.iter_unpack(layout, table[16:length]))

    def digests(self) -> bytes:
        """Returns the table of QEMU's kernel-hashes=on."""

        def entry(guid: str, content: bytes) -> bytes:
            return uuid.UUID(guid).bytes_le + struct.pack("<H", 18 + len(content)) + content

        return entry(
            "9438d606-4f22-4cc9-b479-a793d411fd21",
            entry("97d02dd8-bd20-4c94-aa78-e7714d36ab2a", hashlib.sha256(self.command_line).digest())
            + entry("44baf731-3a2f-4bd7-9af1-41e29169781d", hashlib.sha256(self.initrd).digest())
            + entry("4de79437-abd2-427f-b835-d5b172d2045b", hashlib.sha256(self.kernel).digest()),
        )
