"""Writes Concordat/{snp,tdx}.{dsc,fdf}: edk2's two platforms, with only the modules named here."""

import re

from edit import read, replace, write

COMMON = ["ResetVector", "SecMain", "DxeMain", "Pcd", "RuntimeDxe", "CpuDxe", "IoMmuDxe"]
MODULES = {
    "snp": [*COMMON, "PeiMain", "PlatformPei", "DxeIpl", "CpuMpPei", "SecretPei", "AmdSevDxe"],
    "tdx": [*COMMON, "TdxDxe"],
}
PLATFORMS = {"snp": "OvmfPkg/AmdSev/AmdSevX64", "tdx": "OvmfPkg/IntelTdx/IntelTdxX64"}
LOADER = "Concordat/Loader.inf"

# These take the place of edk2's choices, in every module.
LIBRARIES = {
    "BaseCryptLib": "CryptoPkg/Library/Digests.inf",
    "CpuExceptionHandlerLib": "Concordat/Events.inf",
    "DebugLib": "Concordat/Stop.inf",
    "DevicePathLib": "MdePkg/Library/UefiDevicePathLib/UefiDevicePathLib.inf",
    "MpInitLib": "UefiCpuPkg/Library/MpInitLibUp/MpInitLibUp.inf",  # it starts no other processor
    "PciLib": "MdePkg/Library/BasePciLibCf8/BasePciLibCf8.inf",  # Events.c emulates no memory but the APIC
    "ReportStatusCodeLib": "MdePkg/Library/BaseReportStatusCodeLibNull/BaseReportStatusCodeLibNull.inf",
    "SerialPortLib": "MdePkg/Library/BaseSerialPortLibNull/BaseSerialPortLibNull.inf",
}


def keep_listed(text: str, pattern: str, name: str) -> str:
    """Removes each match whose first group is not a module of the platform."""
    return replace(text, pattern, lambda match: match[0] if match[1] in MODULES[name] else "")


def describe_build(name: str) -> str:
    head, components = read(PLATFORMS[name] + ".dsc").split("\n[Components]")
    head = replace(head, r"^ *(PREBUILD|gEfiShellPkg).*", "")  # GRUB and the shell
    head = replace(head, r"(FLASH_DEFINITION *=).*", rf"\1 Concordat/{name}.fdf")
    head = replace(head, r"(OUTPUT_DIRECTORY *=).*", rf"\1 Build/{name}")
    # Without MDEPKG_NDEBUG the assertions stay in.
    head = replace(head, "-DMDEPKG_NDEBUG", f"-g0 -nostdinc -DCONCORDAT_TDX={int(name == 'tdx')}")
    components = replace(components, r"^\s*!include.*\n", "")
    if name == "tdx":  # edk2 has one CpuDxe for TDX, and one for other machines
        components = replace(components, r"(CpuDxe\.inf) \{[^}]*\}[^}]*UP_CPU_DXE_GUID[^}]*\}", r"\1")
    components = keep_listed(components, r"^ *[\w/]+/(\w+)\.inf *(\{[^}]*\})? *\n", name)
    text = f"{head}\n[Components]\n  {LOADER}{components}"
    for library, path in LIBRARIES.items():
        text = replace(text, rf"^( *{library}\|).*", rf"\1{path}")
    return text


def describe_flash(name: str) -> str:
    text = replace(read(PLATFORMS[name] + ".fdf"), r"^!include .*(Tpm|Shell|Rng).*\n", "")
    text = keep_listed(text, r"^ *INF .*/(\w+)\.inf *\n", name)
    text = replace(text, r"^INF .*/DxeMain\.inf\n", rf"\g<0>INF {LOADER}\n")
    if name == "tdx":
        text = replace(text, r"^INF .*UP_CPU_DXE_GUID.*\n", "")
        text = replace(text, r"^\[FD\.OVMF_VARS\][\s\S]*?(?=^\[FD\.MEMFD\])", "")
        text = reserve_digests(text)
    return text


def reserve_digests(flash: str) -> str:
    """Gives the table of digests the last page of the compressed volume, which MRTD covers."""
    table = "gUefiOvmfPkgTokenSpaceGuid.PcdQemuHashTable"
    return replace(
        flash,
        re.escape("$(VARS_SIZE)|$(FVMAIN_SIZE)\nFV = FVMAIN_COMPACT\n"),
        f"$(VARS_SIZE)|0x347000\nFV = FVMAIN_COMPACT\n\n0x3CB000|0x1000\n{table}Base|{table}Size\n",
    )


if __name__ == "__main__":
    for platform in PLATFORMS:
        write(f"Concordat/{platform}.dsc", describe_build(platform))
        write(f"Concordat/{platform}.fdf", describe_flash(platform))
