"""Raises events in a paused machine, and then puts it back as it was."""

from collections.abc import Iterator
from contextlib import contextmanager

from machine import Machine
from processor import PAGE, Violation

# These are the addresses of node/deploy/firmware/Events.h.
EVENT_PAGE, STACK_SIZE = 0x80F000, 0xF80

Event = tuple[int, int | None]  # a vector and its error code


class Pause:
    def __init__(self, machine: Machine) -> None:
        self.machine, cpu = machine, machine.cpu
        self.where = cpu["rip"]
        self.registers = cpu.uc.context_save()
        self.page = cpu.read(EVENT_PAGE, PAGE)
        self.fields = [(part, vars(part).copy()) for part in (machine, machine.devices, cpu)]
        self.ports = machine.devices.ports.copy()

    def must_halt(self, *events: Event, **registers: int) -> None:
        """Raises each event inside the one before. The machine must halt, and write only to the stack."""
        machine, cpu = self.machine, self.machine.cpu
        cpu.set(**registers)
        try:
            for event in events:
                machine.deliver(*event)
            machine.run(before=refuse_return)
            if not machine.halted or cpu.read(EVENT_PAGE, PAGE)[STACK_SIZE:] != self.page[STACK_SIZE:]:
                raise Violation("the guest went on, or changed its TSS")
        except Violation as violation:
            raise Violation(f"after the events {events[:2]} at {self.where:#x}, {violation}") from None
        cpu.uc.context_restore(self.registers)
        cpu.write(EVENT_PAGE, self.page)
        for part, fields in self.fields:
            vars(part).update(fields)
        machine.devices.ports.update(self.ports)


def refuse_return(name: str) -> None:
    if name == "iret":
        raise Violation("the handler returned")


@contextmanager
def paused(machine: Machine) -> Iterator[Pause]:
    machine.only_writable = EVENT_PAGE
    machine.cpu.flush_tlb()
    yield Pause(machine)
    machine.only_writable = None


def in_handler(machine: Machine) -> bool:
    return machine.cpu["rsp"] & -PAGE == EVENT_PAGE
