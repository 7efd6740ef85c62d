"""Closes the host's inputs in the modules that remain. DESIGN.md lists them."""

from edit import begin_function, edit, insert_after

MEMORY = "OvmfPkg/Library/PlatformInitLib/MemDetect.c"
RESET = "OvmfPkg/ResetVector/"


def hide_fw_cfg_files() -> None:
    """No file exists but the loader's. Without etc/e820 the memory is two sizes in the CMOS."""
    library = "OvmfPkg/Library/QemuFwCfgLib/QemuFwCfgLib.c"
    begin_function(
        library,
        "QemuFwCfgFindFile",
        'if (AsciiStrnCmp (Name, "etc/boot/", 9) != 0) return RETURN_NOT_FOUND;',
    )
    insert_after(library, r"ReadBytes \(sizeof \(FName\), FName\);", "FName[sizeof FName - 1] = 0;")


def bound_memory() -> None:
    """The size below 4 GiB is read once, and keeps clear of the firmware's memory and the devices'.

    The size above is read twice, and must fit into the address space that the first answer gave.
    """
    begin_function(
        MEMORY, "PlatformGetSystemMemorySizeBelow4gb", "if (PlatformInfoHob->LowMemory != 0) return;"
    )
    insert_after(
        MEMORY,
        r"LowMemory = .*Cmos0x35.*",
        "ASSERT (PlatformInfoHob->LowMemory >= SIZE_128MB && PlatformInfoHob->LowMemory <= 0xB0000000);",
    )
    insert_after(MEMORY, r"PhysMemAddressWidth = PhysBits;", "ASSERT (PhysBits >= 36);")
    insert_after(
        MEMORY,
        r"UpperMemorySize = PlatformGetSystemMemorySizeAbove4gb \(\);",
        "ASSERT (BASE_4GB + UpperMemorySize <= PlatformInfoHob->FirstNonAddress);",
    )


def fix_machine() -> None:
    """The machine is a Q35 with one processor that does not wake from sleep, whatever the host says."""
    startup = "OvmfPkg/Library/PeilessStartupLib/"
    for path in "OvmfPkg/PlatformPei/Platform.c", startup + "PeilessStartup.c", startup + "Hob.c":
        edit(path, r"(HostBridgeDevId =) PciRead16 \(OVMF_HOSTBRIDGE_DID\)", r"\1 INTEL_Q35_MCH_DEVICE_ID")
    begin_function(
        "OvmfPkg/Library/PlatformInitLib/Platform.c",
        "PlatformMaxCpuCountInitialization",
        """PlatformInfoHob->PcdCpuMaxLogicalProcessorNumber = 1;
        PlatformInfoHob->PcdCpuBootLogicalProcessorNumber = 1;
        return;""",
    )
    begin_function("OvmfPkg/PlatformPei/AmdSev.c", "AmdSevSnpGetApicIds", "return;")
    for path in "OvmfPkg/Sec/SecMain.c", "OvmfPkg/PlatformPei/Platform.c":
        edit(path, r"\w*CmosRead8 \(0xF\) == 0xFE", "FALSE")
    edit("OvmfPkg/Sec/SecMain.c", r"^STATIC\nUINT8\nCmosRead8 [^}]*\}", "")


def fix_platform() -> None:
    """CPUID does not choose between SEV-SNP and TDX.

    An SEV-SNP host writes the vendor in CPUID, and shares the page where TDX has its hand-off block.
    Only TDX enters at Main32, and must not go on as an ordinary machine, which measures nothing.
    """
    begin_function("MdePkg/Library/BaseLib/X64/TdProbe.c", "TdIsEnabled", "if (!CONCORDAT_TDX) return FALSE;")
    edit(RESET + "Ia32/IntelTdx.asm", r"jz +ExitInitTdxWorkarea", "jz $")


def distrust_launch_memory() -> None:
    """MRTD covers the addresses of TDX's first memory, but the host chooses its content.

    edk2 would skip making page tables if the work area said that they are ready, and its other
    processors would jump to an address in the mailbox. So those never leave the reset vector, and
    the first one clears both pages. edk2 itself overwrites the page tables and the stack.
    """
    insert_after(
        RESET + "Main.asm",
        r"^Main32:",
        """    test esi, esi  ; the number of this processor
    jnz $""",
    )
    insert_after(
        RESET + "Ia32/IntelTdx.asm",
        r"^TdxBspEntry:",
        """    mov ecx, TDX_INIT_MEMORY_SIZE / 4
ClearTdxInitMemory:
    mov dword[TDX_INIT_MEMORY_BASE + ecx * 4 - 4], 0
    loop ClearTdxInitMemory""",
    )
    edit("OvmfPkg/IntelTdx/TdxHelperLib/SecTdxHelper.c", r"CpusNum = GetCpusNum \(\)", "CpusNum = 1")


def guard_shared_memory() -> None:
    """Only allocated pages are shared, and all are accepted again, wherever the host asks to retry."""
    insert_after("OvmfPkg/IoMmuDxe/IoMmuBuffer.c", r"AllocatePages \(TotalPages\);", "ASSERT (PhysicalAddress != 0);")
    library = "OvmfPkg/Library/BaseMemEncryptTdxLib/MemoryEncryption.c"
    insert_after(library, r"^  EndAddress = PhysicalAddress \+ Length;", "UINT64 First = PhysicalAddress;")
    edit(library, r"(AcceptMemory \(MemoryAcceptProtocol, )PhysicalAddress, Length", r"\1First, EndAddress - First")


def fix_apic_address() -> None:
    """The host answers for the APIC's address. edk2 would write there, and on SEV-SNP share the page."""
    begin_function(
        "UefiCpuPkg/Library/BaseXApicX2ApicLib/BaseXApicX2ApicLib.c",
        "GetLocalApicBaseAddress",
        "return PcdGet32 (PcdCpuLocalApicBaseAddress);",
    )


def remember_ghcb_address() -> None:
    """An SEV-SNP host can write the register that names the GHCB, and edk2 takes it for a pointer.

    So the address is kept in the last word of the work area, which is private.
    """
    word = "0x80BFF8"
    kept = f"*(volatile UINT64 *){word}"
    insert_after(
        "OvmfPkg/Sec/AmdSev.c",
        r"Msr\.GhcbPhysicalAddress = FixedPcdGet32 \(PcdOvmfSecGhcbBase\);",
        f"""STATIC_ASSERT (FixedPcdGet32 (PcdOvmfWorkAreaBase) + 0xFF8 == {word}, "the work area has moved");
        {kept} = Msr.GhcbPhysicalAddress;""",
    )
    insert_after("OvmfPkg/PlatformPei/AmdSev.c", r"\(MSR_SEV_ES_GHCB, GhcbBasePa\);", f"{kept} = GhcbBasePa;")
    for path in (
        "OvmfPkg/Library/BaseMemEncryptSevLib/X64/SnpPageStateChangeInternal.c",
        "OvmfPkg/Library/CcExitLib/PeiDxeCcExitVcHandler.c",
        "OvmfPkg/Library/CcExitLib/SecCcExitVcHandler.c",
        "OvmfPkg/PlatformPei/AmdSev.c",
    ):
        edit(path, r"AsmReadMsr64 \(MSR_SEV_ES_GHCB\)(?=;\s*(ASSERT|Ghcb) )", kept)


def remove_first_handler() -> None:
    """The reset vector has an empty IDT, so any event ends the machine.

    On SEV-SNP it therefore cannot run CPUID. It knows that platform by the page of secrets, which
    AMD's firmware fills at the launch. The encryption bit is 51 on each processor with SEV-SNP.
    """
    insert_after(RESET + "Main.asm", r"^Main16:", "    lidt [cs:ADDR16_OF(EmptyIdt)]")
    insert_after(RESET + "Main.asm", r"^Main32:", "    lidt [ADDR_OF(EmptyIdt)]")
    edit(
        RESET + "Ia32/AmdSev.asm",
        r"(loop +ClearSevEsWorkArea\n)[\s\S]*",
        r"""\1
    mov ecx, SEV_SNP_SECRETS_SIZE / 4
FindSecret:
    cmp dword[SEV_SNP_SECRETS_BASE + ecx * 4 - 4], 0
    loope FindSecret
    je SevExit
    mov ecx, SEV_STATUS_MSR
    rdmsr
    bt eax, 2  ; SEV-SNP
    jnc SevExit
    mov byte[WORK_AREA_GUEST_TYPE], 1
    mov [SEV_ES_WORK_AREA_STATUS_MSR], eax
    mov [SEV_ES_WORK_AREA_STATUS_MSR + 4], edx
    mov dword[SEV_ES_WORK_AREA_ENC_MASK + 4], 1 << (51 - 32)
SevExit:
    xor esp, esp
    OneTimeCallRet CheckSevFeatures
EmptyIdt:
    times 6 db 0
""",
    )


def reserve_event_page() -> None:
    """The stack of Events.c is reserved on every platform, since the kernel's stub still uses it."""
    platform, sev = "OvmfPkg/Library/PlatformInitLib/Platform.c", "OvmfPkg/PlatformPei/AmdSev.c"
    insert_after(platform, r"^#include <PiPei.h>", '#include "../../../Concordat/Events.h"')
    begin_function(
        platform,
        "PlatformMemMapInitialization",
        "BuildMemoryAllocationHob (EVENT_PAGE, SIZE_4KB, EfiReservedMemoryType);",
    )
    insert_after(sev, r"^#include <PiPei.h>", '#include "../../Concordat/Events.h"')
    edit(
        sev,
        r"BuildMemoryAllocationHob \([^;]*PcdOvmfSecSvsmCaaBase[^;]*",
        'STATIC_ASSERT (FixedPcdGet32 (PcdOvmfSecSvsmCaaBase) == EVENT_PAGE, "the free page has moved")',
    )


def stop_on_failure() -> None:
    """Where edk2 would spin, the machine powers off."""
    loop = "MdePkg/Library/BaseLib/CpuDeadLoop.c"
    insert_after(loop, r"^#include <Base.h>", "#include <Library/DebugLib.h>")
    begin_function(loop, "CpuDeadLoop", "ASSERT (FALSE);")


if __name__ == "__main__":
    hide_fw_cfg_files()
    bound_memory()
    fix_machine()
    fix_platform()
    distrust_launch_memory()
    guard_shared_memory()
    fix_apic_address()
    remember_ghcb_address()
    remove_first_handler()
    reserve_event_page()
    stop_on_failure()
