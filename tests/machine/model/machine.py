"""What the machines with SEV-SNP and TDX have in common: paging, and the loop that runs a guest."""

from abc import ABC, abstractmethod
from collections.abc import Callable

from devices import Devices
from image import Image
from pages import Pages, State
from processor import (
    FOUR_GIB,
    LOW32,
    PAGE,
    DeviceAccess,
    Processor,
    Shutdown,
    Violation,
)

LARGE_PAGE = 2 << 20
MARK = 1 << 51  # in a page table: private on SEV-SNP, and shared on TDX
FRAME = MARK - PAGE
LOADER_LINE = "\r\nloader: starting the measured kernel\r\n"
MAX_STOPS = 200_000


class Machine(ABC):
    """The host lets the guest go on after it has asked to end, so only the guest sets `halted`."""

    mark_is_private: bool
    emulated_vector: int

    def __init__(self, image: Image, items: dict[int, bytes], memory: tuple[int, int], initial: State) -> None:
        self.cpu = Processor(self)
        self.cpu.reset(real_mode=self.mark_is_private)
        self.pages = Pages(self.cpu, *memory, initial)
        self.pages.launch(FOUR_GIB - len(image.firmware), image.firmware)
        self.devices = Devices(self.pages, items)
        self.halted = ""
        self.in_kernel = False
        self.only_writable: int | None = None  # while a page is named here, any other write is a violation

    @abstractmethod
    def emulate(self, name: str) -> None:
        """Does what the platform does at a special instruction."""

    @abstractmethod
    def access_device(self, page: int) -> None:
        """Does what the platform does when an instruction reaches for a device."""

    def translate(self, address: int, fetch: bool, write: bool) -> tuple[int, bool]:
        private, writable = self._walk(address, fetch) if self.cpu["cr0"] >> 31 else (True, True)
        page = address & -PAGE
        if not private and self.pages.state(page) is None:
            raise DeviceAccess(page)
        self.pages.require(page, 1, State.VALID if private else State.SHARED)
        if self.only_writable not in (None, page):
            if write:
                raise Violation(f"the guest wrote to page {page:#x}, outside the stack for events")
            writable = False
        if write and not writable:
            raise Violation(f"page {page:#x} is read-only")
        return address, writable

    def _walk(self, address: int, fetch: bool) -> tuple[bool, bool]:
        """Returns whether the guest's page tables make an address private, and writable."""
        entry, writable = self.cpu["cr3"], True
        for shift in 39, 30, 21, 12:
            if self.pages.states.get(entry & FRAME) is not State.VALID:
                raise Violation(f"the page table at {entry & FRAME:#x} is not private")
            entry = self.cpu.word((entry & FRAME) + 8 * (address >> shift & 511))
            if not entry & 1 or fetch and entry >> 63:
                raise Violation(f"the guest caused a page fault at {address:#x}")
            writable &= bool(entry & 2)
            if entry & 0x80:
                break
        private = bool(entry & MARK) == self.mark_is_private
        if (entry & FRAME) >> shift != address >> shift or fetch and not private:
            raise Violation(f"{address:#x} is not mapped to itself, or is code and mapped as shared")
        return private, writable or not self.cpu["cr0"] & 1 << 16

    def deliver(self, vector: int, error_code: int | None) -> None:
        try:
            self.cpu.deliver(vector, error_code)
        except Shutdown:
            self.halted = "shutdown"

    def advance(self, single_step: bool = False, before: Callable[[str], None] = lambda _: None) -> str:
        """Runs up to the next special instruction, calls `before` with its name, and completes it."""
        try:
            name = self.cpu.run(single_step)
        except DeviceAccess as access:
            before("device")
            self.access_device(access.args[0])
            return "device"
        before(name)
        if name in ("hlt", "spin"):
            self.halted = name
        elif name == "lidt" and LOADER_LINE in self.devices.serial:
            self.in_kernel = True  # from here on, the kernel has handlers of its own
        elif name in ("lidt", "iret"):
            self.cpu.execute()
        elif name != "step":
            self.emulate(name)
        return name

    def run(self, until: Callable[[], object] = lambda: False, before: Callable[[str], None] = lambda _: None) -> None:
        """Runs until the condition holds, the guest halts, or the kernel loads its IDT."""
        for _ in range(MAX_STOPS):
            if self.halted or self.in_kernel or until():
                return
            self.advance(before=before)
        raise Violation("the guest neither halts nor starts the kernel")

    def run_code(self, address: int, code: str) -> None:
        """Runs some instructions, given in hexadecimal, under the firmware's handlers."""
        self.cpu.write(address, bytes.fromhex(code + "ebfe"))
        self.cpu.set(rip=address)
        self.halted = ""
        self.run()

    def complete_msr(self, name: str, value: int) -> int:
        """Completes RDMSR or WRMSR of a register with this value, and returns its value afterwards."""
        self.cpu.skip()
        if name == "wrmsr":
            return self.cpu["edx"] << 32 | self.cpu["eax"]
        self.cpu.set(rax=value & LOW32, rdx=value >> 32)
        return value
