"""No exception or interrupt that the host raises changes what the firmware does."""

import unittest

import inputs
from devices import APIC
from events import EVENT_PAGE, STACK_SIZE, in_handler, paused
from machine import LOADER_LINE, Machine
from processor import EFER, GS_BASE, Violation
from snp import EXITS, GHCB_MSR, SEV_STATUS, VC, Snp

UNUSED_CODE = 0xFFC00000  # the empty store of variables
UNUSED_MSR = 0x1234

# edk2 emulates all of these: the error code of #VC, and an instruction for it.
OTHER_EXITS = {
    0x27: "0f21f8",
    0x37: "0f23f8",
    0x6E: "0f31",
    0x6F: "0f33",
    0x76: "0f08",
    0x81: "0f01d9",
    0x87: "0f01f9",
    0x8A: "0f01c8",
    0x8B: "0f01c9",
}


class Sweep:
    """Follows a boot, and raises every vector whenever something has changed that delivery depends on."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.states: set[object] = set()
        self.handlers: set[bytes] = set()
        self.swept_in_stub = False
        self.idt, self.gates = (0, 0), b""

    def read_gates(self) -> None:
        idt = self.machine.cpu.table("idtr")
        gates = self.machine.cpu.read(*idt)
        if idt == self.idt and gates != self.gates:
            raise Violation("the gates were written while the processor could use them")
        self.idt, self.gates = idt, gates

    def __call__(self, name: str) -> None:
        machine, cpu = self.machine, self.machine.cpu
        if name in ("pvalidate", "iret") or in_handler(machine):
            return
        self.read_gates()
        in_stub = name == "cpuid" and LOADER_LINE in machine.devices.serial
        state = self.idt, self.gates, cpu.table("gdtr"), cpu["cr3"], in_stub
        if state not in self.states:
            self.states.add(state)
            self.raise_all(EXITS.get(name, EXITS["cpuid"]), name in EXITS)
            self.swept_in_stub |= in_stub
            if self.gates[4:5] == b"\x01":  # the first gate names a stack
                self.handlers.add(self.gates[:16])

    def raise_all(self, code: int, fits_instruction: bool) -> None:
        outer = (VC, code) if isinstance(self.machine, Snp) else (self.machine.emulated_vector, None)
        with paused(self.machine) as pause:
            for event in ((vector, error_code) for vector in range(256) for error_code in (None, code)):
                if not (event == outer == (VC, code) and fits_instruction):
                    pause.must_halt(event)
                pause.must_halt(outer, event)
            pause.must_halt(*[outer] * 200)  # their frames would fill more than two pages


def snp_in_first_phase() -> Snp:
    """Returns a machine whose first phase has its gates, and has mapped the APIC."""
    machine = inputs.snp()
    machine.run(until=lambda: machine.devices.apic and not in_handler(machine))
    assert not machine.halted, "the firmware halted early"
    return machine


class Events(unittest.TestCase):
    def sweep(self, machine: Machine, phases: int) -> None:
        sweep = Sweep(machine)
        sweep("reset")
        machine.run(until=sweep.read_gates, before=sweep)  # it reads them after each LIDT too
        self.assertTrue(machine.in_kernel and sweep.swept_in_stub, machine.devices.serial)
        self.assertEqual(len(sweep.handlers), phases)
        self.assertIn(LOADER_LINE + "EFI stub: ", machine.devices.serial)
        self.assertEqual(machine.pages.validated_twice, [])
        self.assertFalse(any(machine.cpu.read(EVENT_PAGE, STACK_SIZE // 4)), "the stack has little room left")

    def test_snp_starts_linux_and_halts_at_each_vector_in_each_phase(self) -> None:
        self.sweep(inputs.snp(linux=True), phases=4)  # SEC, PEI, DXE's core, and CpuDxe

    def test_tdx_starts_linux_and_halts_at_each_vector_in_each_phase(self) -> None:
        self.sweep(inputs.tdx(linux=True), phases=3)  # it has no PEI

    def test_the_reset_vector_has_no_handler(self) -> None:
        for machine in inputs.snp(), inputs.tdx():
            while not machine.cpu.in_long_mode() and not machine.halted:
                machine.advance()
                self.assertEqual(machine.cpu.table("idtr")[1], 0)
            self.assertFalse(machine.halted)

    def test_a_nested_event_halts_at_each_instruction_of_the_handler(self) -> None:
        machine = snp_in_first_phase()
        machine.cpu.write(UNUSED_CODE, b"\x0f\xa2")
        machine.cpu.set(rip=UNUSED_CODE, rax=1)
        machine.advance()
        seen = set()
        while in_handler(machine) and not machine.halted:
            if machine.cpu["rip"] not in seen:
                seen.add(machine.cpu["rip"])
                with paused(machine) as pause:
                    for event in (0, None), (VC, None), *((VC, code) for code in set(EXITS.values())):
                        pause.must_halt(event)
            machine.advance(single_step=True)
        self.assertEqual(machine.cpu["rip"], UNUSED_CODE + 2)
        self.assertGreater(len(seen), 200)

    def test_only_vc_is_emulated_and_only_outside_a_handler(self) -> None:
        machine = snp_in_first_phase()
        machine.cpu.write(UNUSED_CODE, b"\x0f\xa2")
        machine.cpu.set(rip=UNUSED_CODE)
        with paused(machine) as pause:
            pause.must_halt((VC, EXITS["cpuid"]), rsp=EVENT_PAGE + STACK_SIZE // 2)
            for vector in range(256):
                pause.must_halt((vector, None if vector == VC else EXITS["cpuid"]))

    def test_a_vc_that_does_not_fit_its_instruction_halts(self) -> None:
        genuine = {"0f09": "wbinvd", "0fa2": "cpuid", "0f30": "wrmsr", "0f32": "rdmsr", "89": "device", "8b": "device"}
        genuine |= {f"{first + n:02x}": "port" for first in (0x6C, 0xE4, 0xEC) for n in range(4)}
        machine = snp_in_first_phase()
        machine.cpu.set(rip=UNUSED_CODE, rax=APIC, rcx=UNUSED_MSR)
        with paused(machine) as pause:
            for opcode in (f"{escape}{byte:02x}" for escape in ("", "0f") for byte in range(256)):
                machine.cpu.write(UNUSED_CODE, bytes.fromhex(opcode) + bytes(8))  # an operand is [rax]
                for code in set(EXITS.values()) - {EXITS.get(genuine.get(opcode, ""))}:
                    pause.must_halt((VC, code))
            for code, instruction in OTHER_EXITS.items():
                for form in instruction, instruction[2:]:
                    machine.cpu.write(UNUSED_CODE, bytes.fromhex(form))
                    pause.must_halt((VC, code))

    def test_the_host_answers_for_no_private_register_and_for_no_memory(self) -> None:
        machine = snp_in_first_phase()
        machine.cpu.set(rip=UNUSED_CODE)
        with paused(machine) as pause:
            for instruction in b"\x0f\x30", b"\x0f\x32":
                machine.cpu.write(UNUSED_CODE, instruction)
                for msr in SEV_STATUS, SEV_STATUS | 1 << 32, GHCB_MSR, EFER, GS_BASE:
                    pause.must_halt((VC, EXITS["rdmsr"]), rcx=msr)
            for opcode in 0x89, 0x8B:
                for operand, address in (
                    (0, machine.ghcb),
                    (0, EVENT_PAGE),
                    (0, APIC - 4),
                    (0, APIC + 4096),
                    (0xC0, APIC),
                ):
                    machine.cpu.write(UNUSED_CODE, bytes([opcode, operand]))
                    pause.must_halt((VC, EXITS["device"]), rax=address)

    def test_the_host_learns_the_vector(self) -> None:
        snp, tdx = snp_in_first_phase(), inputs.tdx()
        tdx.run(until=lambda: tdx.devices.ports.get(0x21))  # it masks the 8259 once it has its gates
        for machine in snp, tdx:
            machine.deliver(14, 0)
            machine.run()
        self.assertEqual(snp.termination, (0xC, 14))
        self.assertEqual(
            (tdx.devices.serial, tdx.devices.off), ("\r\nfirmware: exception:00014 stopped the boot\r\n", True)
        )
