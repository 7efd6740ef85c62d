"""Boots the image for TDX in the current folder with 4 GiB, and prints RTMR0 and RTMR1."""

from pathlib import Path

from image import Image
from machine import LOADER_LINE
from tdx import Tdx

if __name__ == "__main__":
    image = Image(*(Path(name).read_bytes() for name in ("OVMF.fd", "vmlinuz", "initrd", "cmdline0")))
    machine = Tdx(image, (2 << 30, 2 << 30))
    machine.run(until=lambda: LOADER_LINE in machine.devices.serial)
    print(machine.rtmrs[0].hex(), machine.rtmrs[1].hex())
