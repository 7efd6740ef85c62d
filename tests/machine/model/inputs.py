"""Launches the files that tests/run/machine names in the environment."""

import os
from pathlib import Path

from image import Image
from snp import Snp
from tdx import Tdx

# Without Linux a boot is shorter. The loader verifies other bytes, and ends with this line.
VERIFIED_LINE = "\r\nfirmware: the kernel cannot be loaded: give the machine more memory\r\n"


def image(platform: str, linux: bool = False) -> Image:
    firmware = Path(os.environ["FIRMWARE"], platform + ".fd").read_bytes()
    return Image(firmware, Path(os.environ["KERNEL"]).read_bytes() if linux else b"not a kernel")


def memory(linux: bool = False) -> tuple[int, int]:
    """Returns the sizes below and above 4 GiB."""
    return (256 if linux else 128) << 20, 1 << 30


def snp(linux: bool = False) -> Snp:
    return Snp(image("snp", linux), memory(linux))


def tdx(linux: bool = False) -> Tdx:
    return Tdx(image("tdx", linux), memory(linux))
