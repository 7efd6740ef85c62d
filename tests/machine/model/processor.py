"""An x86 processor on Unicorn, which stops before each instruction that a platform defines itself."""

import ctypes
import mmap
import re
import struct
from functools import cache
from typing import Any, Protocol

import unicorn
from unicorn import x86_const
from unicorn.unicorn_py3.unicorn import uclib

PAGE = 4096
FOUR_GIB = 1 << 32
LOW32 = FOUR_GIB - 1
EFER, GS_BASE = 0xC0000080, 0xC0000101
TRAP_FLAG, INTERRUPT_FLAG = 1 << 8, 1 << 9
DOUBLE_FAULT, GENERAL_PROTECTION = 8, 13

# Unicorn has no hooks for most of these, so each place in the code with such bytes gets one.
# A place in the middle of another instruction is never reached.
SPECIAL = re.compile(
    rb"""(?=(?P<cpuid>\x0f\xa2) | (?P<rdmsr>\x0f\x32) | (?P<wrmsr>\x0f\x30) | (?P<wbinvd>\x0f\x09)
    | (?P<port>\x66?(?<!\x48\x83)[\xec-\xef] | \xf3[\x6c\x6e]) | (?P<rdrand>\x0f\xc7[\xf1\xf2])
    | (?P<vmgexit>\xf3\x0f\x01\xd9) | (?P<pvalidate>\xf2\x0f\x01\xff) | (?P<rmpadjust>\xf3\x0f\x01\xfe)
    | (?P<tdcall>\x66\x0f\x01\xcc) | (?P<lidt>\x41?\x0f\x01[\x18-\x1f\x58-\x5f\x98-\x9f])
    | (?P<spin>\xeb\xfe) | (?P<iret>\x48\xcf))""",
    re.VERBOSE,
)


class Violation(AssertionError):
    """The guest broke a rule of the platform, or did something that the model does not know."""


class Shutdown(Exception):
    """The processor could not deliver an event, and has stopped for good."""


class DeviceAccess(Exception):
    """An instruction reached for an address at which the host has a device."""


class Paging(Protocol):
    def translate(self, address: int, fetch: bool, write: bool) -> tuple[int, bool]:
        """Returns the physical address and whether it is writable, or raises an exception."""


@cache
def register_number(name: str) -> int:
    return int(getattr(x86_const, "UC_X86_REG_" + name.upper()))


class Processor:
    """Registers are items, as in cpu["rax"]. Addresses of read and write are physical."""

    def __init__(self, paging: Paging) -> None:
        self.paging = paging
        self.memory = mmap.mmap(-1, FOUR_GIB, flags=mmap.MAP_PRIVATE)
        self.uc = unicorn.Uc(unicorn.UC_ARCH_X86, unicorn.UC_MODE_64)
        self.uc.ctl_set_tcg_buffer_size(64 << 20)
        self.uc.ctl_set_tlb_mode(unicorn.UC_TLB_VIRTUAL)
        self.uc.ctl_exits_enabled(True)
        self.uc.mem_map_ptr(0, FOUR_GIB, unicorn.UC_PROT_ALL, ctypes.addressof(ctypes.c_char.from_buffer(self.memory)))
        self.code_pages: dict[int, bytes] = {}
        self.hooked: set[int] = set()
        self.passing: int | None = None  # the special instruction that Unicorn is to run itself
        self.tlb_misses = 0
        self.stopped_at = ""
        self.instruction = b""
        self.failure: Exception | None = None

    def __getitem__(self, name: str) -> int:
        # Uc.reg_read and Uc.reg_write take several times as long.
        value = ctypes.c_uint64()
        uclib.uc_reg_read(self.uc._uch, register_number(name), ctypes.byref(value))
        return value.value

    def set(self, **registers: int) -> None:
        for name, value in registers.items():
            uclib.uc_reg_write(self.uc._uch, register_number(name), ctypes.byref(ctypes.c_uint64(value)))

    def table(self, name: str) -> tuple[int, int]:
        """Returns base and limit of idtr, gdtr or tr."""
        _, base, limit, _ = self.uc.reg_read(register_number(name))
        return base, limit

    def read(self, address: int, size: int) -> bytes:
        return self.memory[address : address + size]

    def word(self, address: int) -> int:
        return int.from_bytes(self.memory[address : address + 8], "little")

    def write(self, address: int, data: bytes) -> None:
        self.memory[address : address + len(data)] = data

    def flush_tlb(self) -> None:
        self.uc.ctl(unicorn.UC_CTL_TLB_FLUSH, unicorn.UC_CTL_IO_WRITE)

    def in_long_mode(self) -> bool:
        return bool(self.uc.msr_read(EFER) & 1 << 10)

    def reset(self, real_mode: bool) -> None:
        """Unicorn begins in long mode, so a few instructions lead it to the state after a reset."""
        gdt, code, top_segment = 0x1000, 0x2000, 0xFFFF0000
        flat_code, flat_data, top_code = 0x00CF9B000000FFFF, 0x00CF93000000FFFF, 0xFF009BFF0000FFFF
        self.write(gdt, struct.pack("<4Q", 0, flat_code, flat_data, top_code))
        self.uc.reg_write(register_number("gdtr"), (0, gdt, 31, 0))
        self.uc.reg_write(register_number("idtr"), (0, 0, 0xFFFF, 0))
        steps = [
            "b820000000 0f22e0 b811000080 0f22c0",  # turn paging on
            "6a08 488d0503000000 50 48cb",  # go to the 32-bit segment
            "b811000000 0f22c0 b810000000 8ed8 8ed0",  # turn paging off, and load the data segments
            "ea00000000 1800" if real_mode else "f4",  # go to the 16-bit segment, or halt
        ]
        self.write(code, bytes.fromhex(" ".join(steps)))
        self.write(top_segment, bytes.fromhex("0f22c0 f4"))  # leave protected mode, and halt
        self.set(rsp=code)
        self.uc.emu_start(code, 0)
        self.uc.msr_write(EFER, 0 if real_mode else 0x901)
        self.set(rax=0, rsp=0, rip=0xFFF0 if real_mode else 0xFFFFFFF0)
        self.uc.hook_add(unicorn.UC_HOOK_TLB_FILL, self._fill_tlb)
        self.uc.hook_add(unicorn.UC_HOOK_INTR, self._stop_at_exception)
        for instruction in x86_const.UC_X86_INS_IN, x86_const.UC_X86_INS_OUT, x86_const.UC_X86_INS_CPUID:
            self.uc.hook_add(unicorn.UC_HOOK_INSN, self._refuse_instruction, aux1=instruction)
        self.flush_tlb()

    def run(self, single_step: bool = False) -> str:
        """Returns the name of the special instruction that is next, "step", or "hlt"."""
        self.stopped_at, self.failure = "hlt", None
        if single_step:
            self.set(eflags=self["eflags"] | TRAP_FLAG)
        try:
            self.uc.emu_start(self["rip"], 0)
        except unicorn.UcError as error:
            self.failure = self.failure or Violation(f"{error} at {self['rip']:#x}")
        if single_step:
            self.set(eflags=self["eflags"] & ~TRAP_FLAG)
        if self.failure:
            raise self.failure
        return self.stopped_at

    def skip(self) -> None:
        self.set(rip=self["rip"] + len(self.instruction))

    def execute(self) -> None:
        """Lets Unicorn run the special instruction at which it has stopped."""
        self.passing = self["rip"]
        self.run(single_step=True)

    def _fill_tlb(self, _uc: Any, page: int, access: int, entry: Any, _data: None) -> bool:
        self.tlb_misses += 1
        if self.tlb_misses % 10_000 == 0:
            self.flush_tlb()  # only at a flush does Unicorn enlarge a TLB that is too small
        fetch = access == unicorn.UC_MEM_FETCH
        try:
            entry.paddr, writable = self.paging.translate(page, fetch, access == unicorn.UC_MEM_WRITE)
        except (Violation, DeviceAccess) as failure:
            self.failure = failure
            return False
        if fetch:
            self._hook_page(page)
        executable = page in self.code_pages
        entry.perms = unicorn.UC_PROT_READ | writable * unicorn.UC_PROT_WRITE | executable * unicorn.UC_PROT_EXEC
        return True

    def _hook_page(self, page: int) -> None:
        code = self.read(page, PAGE + 3)
        if self.code_pages.get(page) == code:
            return
        self.code_pages[page] = code
        for address in {page + match.start() for match in SPECIAL.finditer(code)} - self.hooked:
            self.hooked.add(address)
            self.uc.hook_add(unicorn.UC_HOOK_CODE, self._stop_at_special, begin=address, end=address)

    def _stop_at_special(self, _uc: Any, address: int, _size: int, _data: None) -> None:
        match = SPECIAL.match(self.read(address, 4))
        if match and match.lastgroup and address != self.passing:
            self.stopped_at, self.instruction = match.lastgroup, match[match.lastgroup]
            self.uc.emu_stop()
        self.passing = None

    def _stop_at_exception(self, _uc: Any, vector: int, _data: None) -> None:
        if vector != 1:
            self.failure = Violation(f"the guest caused exception {vector} at {self['rip']:#x}")
        self.stopped_at = "step"
        self.uc.emu_stop()

    def _refuse_instruction(self, *_: Any) -> int:
        self.failure = Violation(f"the model missed an instruction near {self['rip']:#x}")
        self.uc.emu_stop()
        return 0

    def deliver(self, vector: int, error_code: int | None) -> None:
        """Enters a handler through the guest's IDT. Unicorn itself delivers no event."""
        long_mode = self.in_long_mode()
        for number, code in (vector, error_code), (GENERAL_PROTECTION, vector << 3 | 3), (DOUBLE_FAULT, 0):
            if gate := self._find_gate(number, long_mode):
                self._enter(*gate, code, long_mode)
                return
        raise Shutdown

    def _system_word(self, address: int) -> int:
        try:
            return self.word(self.paging.translate(address, False, False)[0])
        except Violation:
            raise Shutdown from None  # that is a further fault, whose delivery needs the same table

    def _find_gate(self, vector: int, long_mode: bool) -> tuple[int, int] | None:
        """Returns the handler and the number of its stack, if the gate is usable."""
        (idt, idt_limit), (gdt, gdt_limit) = self.table("idtr"), self.table("gdtr")
        size = 16 if long_mode else 8 if self["cr0"] & 1 else 4
        if (vector + 1) * size - 1 > idt_limit:
            return None
        gate = self._system_word(idt + vector * size)
        if size == 4:
            raise Violation("a handler would run in real mode")
        selector, present = gate >> 16 & 0xFFFF, gate >> 47 & 1
        if not present or selector > gdt_limit or self._system_word(gdt + selector) >> 53 & 1 != long_mode:
            return None
        if selector != self["cs"] or gate >> 40 & 0x1F != 0xE:
            raise Violation(f"gate {vector} is not an interrupt gate of the current code segment")
        upper = self._system_word(idt + vector * size + 8) if long_mode else 0
        return upper << 32 | gate >> 48 << 16 | gate & 0xFFFF, gate >> 32 & 7

    def _enter(self, handler: int, stack: int, error_code: int | None, long_mode: bool) -> None:
        top, flags = self["rsp"], self["eflags"]
        words = [*([] if error_code is None else [error_code]), self["rip"], self["cs"], flags]
        if long_mode:
            words += [top, self["ss"]]
            top = (self._system_word(self.table("tr")[0] + 28 + 8 * stack) if stack else top) & ~15
        frame = struct.pack(f"<{len(words)}{'Q' if long_mode else 'I'}", *words)
        self.write(self.paging.translate(top - len(frame), False, True)[0], frame)
        self.set(rsp=top - len(frame), rip=handler, eflags=flags & ~INTERRUPT_FLAG)
