"""Takes one guard at a time out of the firmware's source. The test named beside it must then fail.

Each guard here is part of the first phase, so only that phase's volume is built again, in the tree
that EDK2_TREE names. Without SOAK=1 every fourth mutation runs, and the others must fit the source.
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
TREE = Path(os.environ["EDK2_TREE"])
SEC = {"snp": "OvmfPkg/Sec/SecMain", "tdx": "OvmfPkg/IntelTdx/Sec/SecMain"}

EVENTS, RESET, LIBRARY = "Concordat/Events.c", "OvmfPkg/ResetVector/", "OvmfPkg/Library/"
PAGE_STATES = LIBRARY + "BaseMemEncryptSevLib/X64/SnpPageStateChangeInternal.c"
APIC = "UefiCpuPkg/Library/BaseXApicX2ApicLib/BaseXApicX2ApicLib.c"


class Mutation(NamedTuple):
    file: str
    old: str
    new: str
    test: str  # a part of its name
    platform: str = "snp"


MUTATIONS = [
    Mutation(EVENTS, ".Reserved_0 = 1", ".Reserved_0 = 0", "snp_starts_linux"),
    Mutation(EVENTS, "AsmWriteIdtr (&Empty)", "(VOID)Empty", "snp_starts_linux"),
    Mutation(EVENTS, "Halt (Saved->Vector)", "if (Saved->Vector < 32) Halt (Saved->Vector)", "snp_starts_linux"),
    Mutation(EVENTS, " && Vector == VC_EXCEPTION", "", "only_vc_is_emulated"),
    Mutation(EVENTS, "Frame->Rsp - EVENT_PAGE < SIZE_4KB", "FALSE", "only_vc_is_emulated"),
    Mutation(EVENTS, "Exit == SVM_EXIT_CPUID", "TRUE", "only_vc_is_emulated"),
    Mutation(EVENTS, "case 0x0F09:", "case 0x0F09: case 0x09:", "does_not_fit"),
    Mutation(EVENTS, "default:\n      return FALSE", "default:\n      return TRUE", "does_not_fit"),
    Mutation(EVENTS, " && (UINT32)Context->Rcx < FIRST_PRIVATE_MSR", "", "no_private_register"),
    Mutation(EVENTS, "Instruction->Ext.ModRm.Mod != 3 && ", "", "no_private_register"),
    Mutation(EVENTS, "- APIC_PAGE < SIZE_4KB", "!= 0", "no_private_register"),
    Mutation(EVENTS, " && Vector == VE_EXCEPTION", "", "learns_the_vector", "tdx"),
    Mutation(RESET + "Main.asm", "lidt [cs:ADDR16_OF(EmptyIdt)]", "", "has_no_handler"),
    Mutation(RESET + "Main.asm", "lidt [ADDR_OF(EmptyIdt)]", "", "has_no_handler", "tdx"),
    Mutation(RESET + "Main.asm", "jnz $", "", "further_processor", "tdx"),
    Mutation(RESET + "Ia32/IntelTdx.asm", "loop ClearTdxInitMemory", "", "tdx_boots", "tdx"),
    Mutation(PAGE_STATES, "if (State == SevSnpPagePrivate)", "if (FALSE)", "snp_boots"),
    Mutation(PAGE_STATES, "Page < NextAddress", "FALSE", "snp_boots"),
    Mutation(LIBRARY + "AmdSvsmLib/AmdSvsmLib.c", "\n    if (Ret) {", "\n    if (FALSE) {", "valid_already"),
    Mutation(LIBRARY + "CcExitLib/CcExitVcHandler.c", "if (SnpEnabled ())", "if (!SnpEnabled ())", "snp_boots"),
    Mutation(
        LIBRARY + "CcExitLib/SecCcExitVcHandler.c",
        "*(volatile UINT64 *)0x80BFF8",
        "AsmReadMsr64 (MSR_SEV_ES_GHCB)",
        "snp_boots",
    ),
    Mutation(RESET + "Ia32/AmdSev.asm", "(51 - 32)", "(47 - 32)", "snp_boots"),
    Mutation(APIC, "\nreturn PcdGet32 (PcdCpuLocalApicBaseAddress);", "", "snp_boots"),
    Mutation(LIBRARY + "PlatformInitLib/Platform.c", "(EVENT_PAGE, ", "(EVENT_PAGE - SIZE_4KB, ", "tdx_boots", "tdx"),
    Mutation("MdePkg/Library/TdxLib/AcceptPages.c", "(Address, 512, ", "(Address, 511, ", "tdx_boots", "tdx"),
]


def run_tool(*command: str | Path) -> None:
    with_tools = HERE.parents[2] / "node/deploy/firmware/with-tools"
    result = subprocess.run([with_tools, *command], cwd=TREE, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"{command[0]} failed:\n{result.stdout}{result.stderr}")


def pinned(platform: str) -> bytes:
    return Path(os.environ["FIRMWARE"], platform + ".fd").read_bytes()


def rebuild(platform: str) -> bytes:
    """Returns the pinned firmware with a first volume from the source as it is now."""
    build = TREE / "Build" / platform / "RELEASE_GCC5"
    (TREE / RESET / "ResetVector.nasmb").touch()  # make does not know what this file includes
    for module in RESET + "ResetVector", SEC[platform]:
        run_tool("make", "-s", "-C", build / "X64" / module)
    run_tool("GenFv", "-i", build / "FV/SECFV.inf", "-o", TREE / "first.fv")
    volume = (TREE / "first.fv").read_bytes()
    return pinned(platform)[: -len(volume)] + volume


def run_test(mutation: Mutation, firmware: bytes) -> str:
    with tempfile.TemporaryDirectory() as folder:
        for platform in SEC:
            Path(folder, platform + ".fd").write_bytes(firmware if platform == mutation.platform else pinned(platform))
        command = [sys.executable, "-B", "-m", "unittest", "-k", mutation.test]
        environment = os.environ | {"FIRMWARE": folder}
        return subprocess.run(command, cwd=HERE, env=environment, capture_output=True, text=True, check=False).stderr


def check(mutation: Mutation, run: bool) -> None:
    path = TREE / mutation.file
    source, name = path.read_text("latin-1"), f"{mutation.old!r} in {path.name}"
    if source.count(mutation.old) != 1:
        sys.exit(f"the mutation of {name} no longer fits the source")
    if not run:
        return
    path.write_text(source.replace(mutation.old, mutation.new), "latin-1")
    try:
        report = run_test(mutation, rebuild(mutation.platform))
    finally:
        path.write_text(source, "latin-1")
    if "FAILED (failures=1)" not in report:
        sys.exit(f"the test {mutation.test} does not catch the mutation of {name}:\n{report}")
    reason = next(line for line in report.splitlines() if line.startswith(("AssertionError", "processor.Violation")))
    print(f"caught {name}: {reason}", flush=True)


def main() -> None:
    for platform in SEC:
        if rebuild(platform) != pinned(platform):
            sys.exit(f"without a mutation, the tree does not give the pinned {platform}.fd")
    for number, mutation in enumerate(MUTATIONS):
        check(mutation, run=os.environ.get("SOAK") == "1" or number % 4 == 0)


if __name__ == "__main__":
    main()
