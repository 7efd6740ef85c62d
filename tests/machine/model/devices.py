"""The devices of QEMU's machine q35 that the firmware uses. They reach only shared memory."""

import struct
from collections import defaultdict

from image import Image
from pages import Pages
from processor import Violation

APIC, APIC_BASE_MSR = 0xFEE00000, 0x1B
SERIAL, SERIAL_STATUS, CMOS_INDEX, CMOS_DATA, POWER = 0x3F8, 0x3FD, 0x70, 0x71, 0x604
FW_CFG_SELECT, FW_CFG_DATA, FW_CFG_DMA_HIGH, FW_CFG_DMA_LOW = 0x510, 0x511, 0x514, 0x518
PCI_ADDRESS, PCI_DEVICE_ID, HOST_BRIDGE, Q35 = 0xCF8, 0xCFE, 0x80000000, 0x29C0
SIGNATURE, FEATURES, DIRECTORY, FIRST_FILE = 0, 1, 0x19, 0x20


def numbered_items(image: Image) -> dict[int, bytes]:
    """Offers the blobs as -kernel, -initrd and -append do."""
    items = {DIRECTORY: bytes(4)}
    for size, content, blob in (
        (0x17, 0x18, image.kernel[:0x4000]),
        (0x08, 0x11, image.kernel[0x4000:]),
        (0x0B, 0x12, image.initrd),
        (0x14, 0x15, image.command_line),
    ):
        items |= {size: struct.pack("<I", len(blob)), content: blob}
    return items


def named_items(image: Image) -> dict[int, bytes]:
    """Offers the blobs as -fw_cfg does."""
    files = {b"cmdline": image.command_line, b"initrd": image.initrd, b"kernel": image.kernel}
    items = {DIRECTORY: struct.pack(">I", len(files))}
    for item, (name, blob) in enumerate(files.items(), FIRST_FILE):
        items[DIRECTORY] += struct.pack(">IH2x56s", len(blob), item, b"etc/boot/" + name)
        items[item] = blob
    return items


class Devices:
    def __init__(self, pages: Pages, items: dict[int, bytes]) -> None:
        self.pages = pages
        self.items = {SIGNATURE: b"QEMU", FEATURES: struct.pack("<I", 3)} | items
        self.unread = memoryview(b"")
        self.serial = ""
        self.off = False
        self.ports: defaultdict[int, int] = defaultdict(int)
        self.apic: dict[int, int] = defaultdict(int)
        self.msrs = defaultdict(int, {APIC_BASE_MSR: APIC | 0x900})
        self.cmos = bytearray(256)
        self.cmos[0x34:0x36] = ((pages.low_size >> 16) - 256).to_bytes(2, "little")
        self.cmos[0x5B:0x5E] = (pages.high_size >> 16).to_bytes(3, "little")

    def read_port(self, port: int) -> int:
        if port == FW_CFG_DATA:
            return self._take(1)[0]
        if port == CMOS_DATA:
            return self.cmos[self.ports[CMOS_INDEX]]
        if port == PCI_DEVICE_ID and self.ports[PCI_ADDRESS] == HOST_BRIDGE:
            return Q35
        return 0x60 if port == SERIAL_STATUS else 0

    def write_port(self, port: int, value: int) -> None:
        self.ports[port] = value
        if port == SERIAL:
            self.serial += chr(value)
        elif port == POWER:
            self.off = True
        elif port == FW_CFG_SELECT:
            self.unread = memoryview(self.items.get(value, b""))
        elif port == FW_CFG_DMA_LOW:
            self._transfer(int.from_bytes(struct.pack("<II", self.ports[FW_CFG_DMA_HIGH], value), "big"))

    def access_memory(self, address: int, value: int | None) -> int:
        """Writes a register, or only reads it if there is no value."""
        if address & ~0xFFF != APIC:
            raise Violation(f"the guest asked the host for {address:#x}, where it has no device")
        if value is not None:
            self.apic[address] = value
        return self.apic[address]

    def _take(self, size: int) -> bytes:
        data, self.unread = self.unread[:size], self.unread[size:]
        return bytes(data).ljust(size, b"\0")

    def _transfer(self, request: int) -> None:
        control, size, address = struct.unpack(">IIQ", self.pages.host_read(request, 16))
        if control != 2:
            raise Violation(f"fw_cfg got the command {control:#x}, which is not a read")
        self.pages.host_write(address, self._take(size))
        self.pages.host_write(request, bytes(4))
