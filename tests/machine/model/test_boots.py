"""The branches for SEV-SNP and TDX keep the platforms' rules, also under a host that lies."""

import hashlib
import struct
import unittest

import inputs
from devices import APIC, APIC_BASE_MSR, FIRST_FILE
from events import EVENT_PAGE
from machine import Machine
from pages import State
from processor import PAGE, Violation
from snp import CPUID, INFO1, INFO2, VC, Snp

FREE_MEMORY = 0x100000
GENERAL_REGISTERS = ["rax", "rbx", "rcx", "rdx", "rsi", "rdi", "rbp", *(f"r{n}" for n in range(8, 16))]


class MovesGhcb(Snp):
    """After each request, this host points the GHCB's register at private memory."""

    def serve(self) -> None:
        if self.ghcb_msr == FREE_MEMORY:
            self.ghcb_msr = self.ghcb
        super().serve()
        if self.ghcb_msr == self.ghcb:
            self.ghcb_msr = FREE_MEMORY


class Fails(Snp):
    answer: dict[int, int]

    def respond(self, fields: dict[int, int]) -> None:
        super().respond(self.answer)


class Boots(unittest.TestCase):
    def assert_verifies(self, machine: Machine) -> None:
        machine.run()
        self.assertEqual((machine.devices.serial, machine.devices.off), (inputs.VERIFIED_LINE, True))
        self.assertEqual(machine.pages.validated_twice, [])
        states = {machine.pages.state(page) for page in range(FREE_MEMORY, machine.pages.low_size, PAGE)}
        self.assertNotIn(State.PENDING, states, "the kernel would get memory that is not validated")
        reservation = struct.pack("<HH20xQQI", 2, 48, EVENT_PAGE, PAGE, 0)
        self.assertNotEqual(
            machine.cpu.memory.find(reservation, 0, machine.pages.low_size), -1, "no HOB reserves the stack"
        )

    def assert_emulates(self, machine: Machine, leaf: int, ebx: int) -> None:
        """Runs each instruction that needs the host. No register but those of its result may change."""
        cases: list[tuple[str, dict[str, int], dict[str, int]]] = [
            ("0f09", {}, {}),
            ("ec", {"rdx": 0x3FD, "rax": 0x1100}, {"rax": 0x1160}),
            ("ee", {"rdx": 0x3F8, "rax": ord("!")}, {}),
            ("0f30", {"rcx": 0x1234, "rax": 5, "rdx": 6}, {}),
            ("0f32", {"rcx": 0x1234}, {"rax": 5, "rdx": 6}),
            ("8918", {"rax": APIC, "rbx": 7}, {}),
            ("8b30", {"rax": APIC}, {"rsi": 7}),
        ]
        for number, (code, given, changed) in enumerate(cases, 1):
            before = {name: 0xA0 + n << 40 for n, name in enumerate(GENERAL_REGISTERS)} | given
            before |= {"rsp": machine.cpu["rsp"], "eflags": 0x4C3}  # with the direction flag
            machine.cpu.set(**before)
            machine.run_code(FREE_MEMORY + number * PAGE, code)
            self.assertEqual({name: machine.cpu[name] for name in before}, before | changed, code)
        self.assertEqual(machine.devices.serial[-1], "!")
        machine.cpu.set(rax=leaf, rcx=0)
        machine.run_code(FREE_MEMORY, "0fa2")
        self.assertEqual(machine.cpu["rbx"], ebx)

    def test_snp_boots_with_false_addresses_of_ghcb_and_apic(self) -> None:
        machine = MovesGhcb(inputs.image("snp"), inputs.memory())
        machine.devices.msrs[APIC_BASE_MSR] = FREE_MEMORY | 0x900
        self.assert_verifies(machine)
        self.assertFalse(any(machine.cpu.read(FREE_MEMORY, PAGE)))
        self.assertEqual(len(machine.untouched), 0, "validated pages were not read")
        self.assert_emulates(machine, 7, CPUID[7][1])
        self.assertEqual(machine.leaves_from_host, {1}, "only the APIC's number is not in the CPUID page")

    def test_tdx_boots_with_junk_in_its_first_memory(self) -> None:
        machine = inputs.tdx()
        self.assert_verifies(machine)
        table = hashlib.sha384(inputs.image("tdx").digests()).digest()
        self.assertEqual(machine.rtmrs[1:], [hashlib.sha384(bytes(48) + table).digest(), bytes(48), bytes(48)])
        self.assert_emulates(machine, 0x40000000, int.from_bytes(b"KVMK", "little"))

    def test_a_changed_initrd_is_refused(self) -> None:
        for machine, item in (inputs.snp(), 0x12), (inputs.tdx(), FIRST_FILE + 1):
            machine.devices.items[item] = machine.devices.items[item].upper()
            machine.run()
            self.assertEqual(machine.devices.serial, "\r\nfirmware: the initrd is not the measured one\r\n")
            self.assertTrue(machine.halted)

    def test_snp_ends_at_a_page_that_is_valid_already(self) -> None:
        machine = inputs.snp()
        machine.pages.launch(0x900000, bytes(PAGE))
        machine.run()
        self.assertEqual((machine.pages.validated_twice, machine.termination), ([0x900000], (0, 0)))
        self.assertNotIn(inputs.VERIFIED_LINE, machine.devices.serial)

    def test_snp_refuses_memory_that_would_overlap_the_firmware(self) -> None:
        machine = Snp(inputs.image("snp"), (96 << 20, 0))
        machine.run()
        self.assertIn("firmware: MemDetect.c:", machine.devices.serial)

    def test_snp_halts_if_the_host_answers_with_a_fault_or_nonsense(self) -> None:
        for answer in {INFO1: 1, INFO2: 0x8000030D}, {INFO1: 2}, {}:
            machine = Fails(inputs.image("snp"), inputs.memory())
            machine.answer = answer
            machine.run()
            self.assertEqual((machine.halted, machine.termination, machine.devices.serial), ("spin", (0xC, VC), ""))

    def test_a_further_processor_of_tdx_stays_at_the_reset_vector(self) -> None:
        machine = inputs.tdx()
        machine.cpu.set(rsi=1)
        places = []
        for _ in range(20):
            machine.advance(single_step=True)
            places.append(machine.cpu["rip"])
        self.assertEqual(len(set(places[10:])), 1)

    def test_the_model_refuses_a_stack_that_is_not_private(self) -> None:
        for launch in inputs.snp, inputs.tdx:
            for state in State.SHARED, State.PENDING:
                machine = launch()
                machine.pages.convert(0x81F000, PAGE, state)
                with self.assertRaisesRegex(Violation, f"0x81f000 is {state.value}"):
                    machine.run()
