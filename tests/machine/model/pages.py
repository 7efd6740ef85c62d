"""The state of each page: SEV-SNP's reverse map, or TDX's secure page tables."""

from enum import Enum

from processor import FOUR_GIB, PAGE, Processor, Violation


class State(Enum):
    SHARED = "shared with the host"
    PENDING = "private but not validated"
    VALID = "private"


def span(address: int, size: int) -> range:
    return range(address & -PAGE, address + size, PAGE)


class Pages:
    def __init__(self, cpu: Processor, low_size: int, high_size: int, initial: State) -> None:
        self.cpu, self.low_size, self.high_size, self.initial = cpu, low_size, high_size, initial
        self.states: dict[int, State] = {}
        self.validated_twice: list[int] = []

    def state(self, page: int) -> State | None:
        """Returns None where there is no memory."""
        is_memory = 0 <= page < self.low_size or 0 <= page - FOUR_GIB < self.high_size
        return self.states.get(page, self.initial if is_memory else None)

    def require(self, address: int, size: int, wanted: State) -> None:
        for page in span(address, size):
            if (state := self.state(page)) is not wanted:
                raise Violation(f"page {page:#x} is {state.value if state else 'absent'}, and used as {wanted.value}")

    def launch(self, address: int, content: bytes) -> None:
        self.cpu.write(address, content)
        self.states.update(dict.fromkeys(span(address, len(content)), State.VALID))

    def convert(self, address: int, size: int, state: State) -> None:
        """Changes the state of pages. What the guest had written to them is lost."""
        for page in span(address, size):
            if self.state(page) is None:
                raise Violation(f"page {page:#x} is absent, and cannot become {state.value}")
            if page in self.states and page < FOUR_GIB:
                self.cpu.write(page, b"\xcc" * PAGE)
            self.states[page] = state
        self.cpu.flush_tlb()

    def validate(self, address: int, size: int) -> bool:
        """Returns false if the pages were valid already."""
        if self.state(address) is State.VALID:
            self.validated_twice.append(address)
            return False
        self.require(address, size, State.PENDING)
        self.states.update(dict.fromkeys(span(address, size), State.VALID))
        return True

    def host_read(self, address: int, size: int) -> bytes:
        self.require(address, size, State.SHARED)
        return self.cpu.read(address, size)

    def host_write(self, address: int, data: bytes) -> None:
        self.require(address, len(data), State.SHARED)
        self.cpu.write(address, data)
