"""A machine with TDX: the launch, #VE, the calls to the TDX module, and those to the host."""

import hashlib
import struct

from devices import APIC, APIC_BASE_MSR, named_items
from image import DIGESTS, Image
from machine import LARGE_PAGE, MARK, Machine
from pages import State
from processor import EFER, FOUR_GIB, GS_BASE, LOW32, PAGE, Violation

METADATA = "e47a6535-984a-4798-865e-4685a7bf8ec2"
HAND_OFF_SECTION = 2  # the sections of lower kinds lie in the file
ADDRESS_WIDTH = 52
VE = 20
EXITS = {"cpuid": 10, "hlt": 12, "port": 30, "rdmsr": 31, "wrmsr": 32, "device": 48, "wbinvd": 54}
VMCALL, INFO, EXTEND_RTMR, GET_VE_INFO, ACCEPT_PAGE = 0, 1, 2, 3, 6
MAP_GPA, RETRY = 0x10001, 1
NO_VE_INFO, ALREADY_ACCEPTED, SIZE_MISMATCH = 0xC0000704 << 32, 0xB0A << 32, 0xC0000B0B << 32

# The module answers these leaves. Those of a hypervisor raise #VE.
CPUID = {
    0: (0x21, *struct.unpack("<3I", b"GenuntelineI")),
    1: (0x806F8, 0x800, 0xF7FA3203, 0x0F8BFBFF),
    0x21: (0, *struct.unpack("<3I", b"Inte    lTDX")),
    0x80000000: (0x80000008, 0, 0, 0),
    0x80000001: (0, 0, 0x121, 0x2C100800),
    0x80000008: (0x3000 | ADDRESS_WIDTH, 0, 0, 0),
}


def hand_off_block(address: int, accepted: list[tuple[int, int]], low_size: int, high_size: int) -> bytes:
    """Describes the memory as QEMU does: that of the launch is accepted, and all other is not."""
    system, unaccepted = 0, 7
    ranges, end = [], 0
    for start, size in sorted(accepted):
        ranges += [(unaccepted, end, start - end), (system, start, size)]
        end = start + size
    ranges += [(unaccepted, end, low_size - end), (unaccepted, FOUR_GIB, high_size)]
    body = b"".join(struct.pack("<HH20xIIQQ", 3, 48, kind, 7, start, size) for kind, start, size in ranges if size)
    body += struct.pack("<HH4x", 0xFFFF, 8)
    return struct.pack("<HH4xI36xQ", 1, 56, 9, address + 56 + len(body)) + body


class Tdx(Machine):
    mark_is_private = False
    emulated_vector = VE

    def __init__(self, image: Image, memory: tuple[int, int]) -> None:
        super().__init__(image, named_items(image), memory, State.PENDING)
        sections = [entry[2:5] for entry in image.metadata(METADATA, "<IIQQII") if entry[4] >= HAND_OFF_SECTION]
        for address, size, kind in sections:
            self.pages.launch(address, b"\x01" * size)  # MRTD does not cover this content
            if kind == HAND_OFF_SECTION:
                self.cpu.write(address, hand_off_block(address, [(s[0], s[1]) for s in sections], *memory))
        self.cpu.write(image.footer_entry(DIGESTS), image.digests())
        self.cpu.set(rbx=ADDRESS_WIDTH, rsi=0)
        self.devices.msrs[APIC_BASE_MSR] = APIC | 0xD00  # TDX has only the x2APIC
        self.rtmrs = [bytes(48)] * 4
        self.ve_info: dict[str, int] | None = None

    def access_device(self, page: int) -> None:
        self._raise_ve("device", page | MARK)  # Unicorn tells only the page

    def emulate(self, name: str) -> None:
        if name == "tdcall":
            self.cpu.set(rax=self._call_module(self.cpu["rax"]))
            self.cpu.skip()
        elif name == "cpuid" and self.cpu["eax"] >> 28 != 4:
            self.cpu.set(**dict(zip(("rax", "rbx", "rcx", "rdx"), CPUID.get(self.cpu["eax"], (0, 0, 0, 0)))))
            self.cpu.skip()
        elif (name, self.cpu["ecx"]) in (("rdmsr", EFER), ("wrmsr", GS_BASE)):
            self.cpu.execute()
        elif name in EXITS:
            self._raise_ve(name)
        else:
            raise Violation(f"TDX has no {name}")

    def _raise_ve(self, name: str, address: int = 0) -> None:
        if self.ve_info:
            raise Violation("a #VE came before the guest had asked about the previous one")
        code, qualification = self.cpu.instruction, 0
        if name == "port":
            size = 1 if not code[-1] & 1 else 2 if code[0] == 0x66 else 4
            is_read, is_string = not code[-1] & 2, code[0] == 0xF3
            qualification = self.cpu["dx"] << 16 | is_string * 0x30 | is_read << 3 | size - 1
        self.ve_info = {"rcx": EXITS[name], "rdx": qualification, "r8": 0, "r9": address, "r10": len(code)}
        self.deliver(VE, None)

    def _call_module(self, leaf: int) -> int:
        cpu = self.cpu
        if leaf == VMCALL:
            cpu.set(**{"r10": 0} | self.serve(cpu["r11"]))
        elif leaf == INFO:
            cpu.set(rcx=ADDRESS_WIDTH, rdx=1 << 28, r8=1 << 32 | 1, r9=0, r10=0, r11=0)
        elif leaf == EXTEND_RTMR and cpu["rcx"] % 64 == 0:
            self.pages.require(cpu["rcx"], 48, State.VALID)
            self.rtmrs[cpu["rdx"]] = hashlib.sha384(self.rtmrs[cpu["rdx"]] + cpu.read(cpu["rcx"], 48)).digest()
        elif leaf == GET_VE_INFO:
            if not self.ve_info:
                return NO_VE_INFO
            cpu.set(**self.ve_info)
            self.ve_info = None
        elif leaf == ACCEPT_PAGE:
            return self._accept(cpu["rcx"] & -PAGE, LARGE_PAGE if cpu["rcx"] & 7 else PAGE)
        else:
            raise Violation(f"the TDX module refuses the call {leaf} with {cpu['rcx']:#x}")
        return 0

    def _accept(self, address: int, size: int) -> int:
        if address % size:
            raise Violation(f"the guest accepts {address:#x}, which is not aligned")
        if size == address == LARGE_PAGE:  # the host backs this range with small pages
            return SIZE_MISMATCH
        return 0 if self.pages.validate(address, size) else ALREADY_ACCEPTED

    def serve(self, call: int) -> dict[str, int]:
        """Answers TDG.VP.VMCALL with the registers that change."""
        cpu, devices = self.cpu, self.devices
        if call == EXITS["port"]:
            if not cpu["r13"]:
                return {"r11": devices.read_port(cpu["r14"])}
            devices.write_port(cpu["r14"], cpu["r15"])
        elif call == EXITS["cpuid"]:
            return dict(zip(("r12", "r13", "r14", "r15"), (0x40000001, *struct.unpack("<3I", b"KVMKVMKVM\0\0\0"))))
        elif call == EXITS["rdmsr"]:
            return {"r11": devices.msrs[cpu["r12"] & LOW32]}
        elif call == EXITS["wrmsr"]:
            devices.msrs[cpu["r12"] & LOW32] = cpu["r13"]
        elif call == EXITS["device"]:
            return {"r11": devices.access_memory(cpu["r14"] ^ MARK, cpu["r15"] if cpu["r13"] else None)}
        elif call == MAP_GPA:
            return self._map(cpu["r12"], cpu["r13"])
        elif call != EXITS["hlt"]:
            raise Violation(f"the host does not know the call {call:#x}")
        return {}

    def _map(self, address: int, size: int) -> dict[str, int]:
        """Converts at most 1 MiB, so that the guest must ask again for the rest."""
        if self.pages.state(address & ~MARK) is None:  # the guest shares the addresses of devices too
            return {}
        done = min(size, 1 << 20)
        self.pages.convert(address & ~MARK, done, State.SHARED if address & MARK else State.PENDING)
        return {} if done == size else {"r10": RETRY, "r11": address + done}
