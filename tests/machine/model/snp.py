"""A machine with SEV-SNP: the launch, #VC, PVALIDATE, and the host's side of the GHCB protocol."""

import struct

from devices import numbered_items
from image import DIGESTS, Image
from machine import LARGE_PAGE, Machine
from pages import State, span
from processor import EFER, GS_BASE, LOW32, PAGE, Violation

METADATA = "dc886566-984a-4798-a75e-5585a7bf67cc"
SECRETS_SECTION, CPUID_SECTION = 2, 3
GHCB_MSR, SEV_STATUS = 0xC0010130, 0xC0010131
VC = 29
EXITS = {"cpuid": 0x72, "port": 0x7B, "rdmsr": 0x7C, "wrmsr": 0x7C, "wbinvd": 0x89, "device": 0x400}
MMIO_READ, MMIO_WRITE, PAGE_STATE_CHANGE, FEATURES = 0x80000001, 0x80000002, 0x80000010, 0x8000FFFD
UNSUPPORTED = 0x8000FFFF
SIZE_MISMATCH = 6

# These are offsets in the GHCB.
RAX, RCX, RDX, RBX = 0x1F8, 0x308, 0x310, 0x318
EXIT_CODE, INFO1, INFO2, SCRATCH, VALID_BITS = 0x390, 0x398, 0x3A0, 0x3A8, 0x3F0

VENDOR = struct.unpack("<3I", b"AuthcAMDenti")
CPUID = {
    0: (0xD, *VENDOR),
    1: (0x800F12, 0x800, 0xF6F83203, 0x078BFBFF),
    7: (0, 0x209C01A9, 0, 0),
    0x80000000: (0x8000001F, *VENDOR),
    0x80000001: (0x800F12, 0, 0x004003F3, 0x2FD3FBFF),
    0x80000008: (0x3030, 0, 0, 0),
    0x8000001F: (0x1A, 1 << 6 | 51, 0, 0),
}


class Snp(Machine):
    mark_is_private = True
    emulated_vector = VC

    def __init__(self, image: Image, memory: tuple[int, int]) -> None:
        super().__init__(image, numbered_items(image), memory, State.SHARED)
        leaves = b"".join(struct.pack("<I20x4I8x", leaf, *values) for leaf, values in CPUID.items())
        contents = {
            SECRETS_SECTION: struct.pack("<I28x", 3) + bytes(range(128)),  # a version and four keys
            CPUID_SECTION: struct.pack("<I12x", len(CPUID)) + leaves,
        }
        for address, size, kind in image.metadata(METADATA, "<3I"):
            self.pages.launch(address, contents.get(kind, b"").ljust(size, b"\0"))
        self.cpu.write(image.footer_entry(DIGESTS), image.digests())
        self.ghcb_msr = 0
        self.ghcb = 0  # the address that the guest has registered
        self.termination: tuple[int, int] | None = None  # the set of reasons, and the reason
        self.leaves_from_host: set[int] = set()
        self.untouched: set[int] = set()  # validated pages that may have stale cache lines

    def translate(self, address: int, fetch: bool, write: bool) -> tuple[int, bool]:
        self.untouched.discard(address)
        return super().translate(address, fetch, write)

    def access_device(self, page: int) -> None:
        self.deliver(VC, EXITS["device"])

    def emulate(self, name: str) -> None:
        msr = self.cpu["ecx"] if name.endswith("msr") else None
        if msr == GHCB_MSR:
            self.ghcb_msr = self.complete_msr(name, self.ghcb_msr)
        elif msr == SEV_STATUS:
            self.complete_msr(name, 0b111)
        elif msr in (EFER, GS_BASE):
            self.cpu.execute()
        elif name in EXITS:
            self.deliver(VC, EXITS[name])
        else:
            self._execute(name)
            self.cpu.skip()

    def _execute(self, name: str) -> None:
        if name == "vmgexit":
            self.serve()
        elif name == "pvalidate":
            status, unchanged = self._pvalidate(self.cpu["rax"], LARGE_PAGE if self.cpu["ecx"] else PAGE)
            self.cpu.set(rax=status, eflags=self.cpu["eflags"] & ~1 | unchanged)
        elif name == "rmpadjust":
            self.pages.require(self.cpu["rax"], 1, State.VALID)
            self.cpu.set(rax=0)
        elif name == "rdrand":
            register = "rcx" if self.cpu.instruction[2] & 1 else "rdx"
            self.cpu.set(**{register: 0x5EED, "eflags": self.cpu["eflags"] | 1})
        else:
            raise Violation(f"SEV-SNP has no {name}")

    def _pvalidate(self, address: int, size: int) -> tuple[int, bool]:
        if address % size or not self._walk(address, fetch=False)[0]:
            raise Violation(f"PVALIDATE of {address:#x}, which is not aligned or not mapped as private")
        if size == address == LARGE_PAGE:  # the host backs this range with small pages
            return SIZE_MISMATCH, False
        if self.cpu["edx"] & 1:
            self.untouched.update(span(address, size))
            return 0, not self.pages.validate(address, size)
        self.pages.require(address, size, State.VALID)
        self.pages.convert(address, size, State.PENDING)
        return 0, False

    def serve(self) -> None:
        """Answers VMGEXIT. The request is in the GHCB's register, or in the page that it names."""
        request, data = self.ghcb_msr & 0xFFF, self.ghcb_msr & -PAGE
        if request == 0 and data == self.ghcb:
            self.respond(self._serve_page(self._field(EXIT_CODE), self._field(INFO1), self._field(INFO2)))
        elif request == 0x002:  # the versions of the protocol, and the encryption bit
            self.ghcb_msr = 2 << 48 | 1 << 32 | 51 << 24 | 0x001
        elif request == 0x012:  # the GHCB is registered
            self.ghcb, self.ghcb_msr = data, data | 0x013
        elif request == 0x080:  # the host's features
            self.ghcb_msr = 3 << 12 | 0x081
        elif request == 0x100:
            self.termination = self.termination or (data >> 12 & 0xF, data >> 16 & 0xFF)
        else:
            raise Violation(f"the host does not know the request {self.ghcb_msr:#x}")

    def _field(self, offset: int) -> int:
        if not int.from_bytes(self.pages.host_read(self.ghcb + VALID_BITS, 16), "little") >> offset // 8 & 1:
            raise Violation(f"the GHCB's field {offset:#x} is not marked as valid")
        return self.cpu.word(self.ghcb + offset)

    def respond(self, fields: dict[int, int]) -> None:
        fields = {INFO1: 0, INFO2: 0} | fields
        for offset, value in fields.items():
            self.pages.host_write(self.ghcb + offset, struct.pack("<Q", value))
        self.pages.host_write(self.ghcb + VALID_BITS, sum(1 << at // 8 for at in fields).to_bytes(16, "little"))

    def _serve_page(self, code: int, info1: int, info2: int) -> dict[int, int]:
        if code == EXITS["port"]:
            return self._serve_port(info1, info2)
        if code == EXITS["cpuid"]:
            self.leaves_from_host.add(self._field(RAX))
            return dict(zip((RAX, RBX, RCX, RDX), CPUID.get(self._field(RAX), (0, 0, 0, 0))))
        if code == EXITS["rdmsr"]:
            msr = self._field(RCX) & LOW32
            if info1:
                self.devices.msrs[msr] = (self._field(RDX) & LOW32) << 32 | self._field(RAX) & LOW32
            return {RAX: self.devices.msrs[msr] & LOW32, RDX: self.devices.msrs[msr] >> 32}
        if code == FEATURES:
            return {INFO2: 3}
        if code in (MMIO_READ, MMIO_WRITE):
            value = int.from_bytes(self.pages.host_read(self._field(SCRATCH), info2), "little")
            value = self.devices.access_memory(info1, value if code == MMIO_WRITE else None)
            self.pages.host_write(self._field(SCRATCH), value.to_bytes(info2, "little"))
        elif code == PAGE_STATE_CHANGE:
            self._change_pages(self._field(SCRATCH))
        elif code not in (EXITS["wbinvd"], UNSUPPORTED):
            raise Violation(f"the host does not know the exit {code:#x}")
        return {}

    def _serve_port(self, info: int, count: int) -> dict[int, int]:
        port, size, is_string, is_read = info >> 16, info >> 4 & 7, info & 4, info & 1
        if is_read and is_string:
            self.pages.host_write(self._field(SCRATCH), bytes(self.devices.read_port(port) for _ in range(count)))
        elif is_read:
            return {RAX: self.devices.read_port(port)}
        else:
            self.devices.write_port(port, self._field(RAX) % (1 << 8 * size))
        return {}

    def _change_pages(self, request: int) -> None:
        """Handles at most 100 entries, so that the guest must ask again for the others."""
        first, last = struct.unpack("<HH", self.pages.host_read(request, 4))
        end = min(last + 1, first + 100)
        for (entry,) in struct.iter_unpack("<Q", self.pages.host_read(request + 8 + 8 * first, 8 * (end - first))):
            address, size = entry & (1 << 52) - PAGE, LARGE_PAGE if entry >> 56 & 1 else PAGE
            if entry >> 52 & 0xF == 2:
                self.pages.require(address, size, State.PENDING)  # the guest must have given them up
                self.pages.convert(address, size, State.SHARED)
            elif self.pages.state(address) is not State.VALID:
                self.pages.require(address, size, State.SHARED)
                self.pages.convert(address, size, State.PENDING)
        self.pages.host_write(request, struct.pack("<H", end))
