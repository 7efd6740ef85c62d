// The firmware's only way to start a program: the kernel whose digest the measurement covers.
// It stands where edk2 has its boot manager, and never returns.

#include "Loader.h"

#include <Library/BaseCryptLib.h>
#include <Library/BaseLib.h>
#include <Library/BaseMemoryLib.h>
#include <Library/MemoryAllocationLib.h>
#include <Library/QemuFwCfgLib.h>
#include <Library/TdxLib.h>
#include <Library/UefiBootServicesTableLib.h>
#include <Protocol/LoadedImage.h>

#include "Stop.h"

// The table of QEMU's kernel-hashes=on. Its order is measured, so the names are not read.
#pragma pack(1)
typedef struct {
  GUID   Name;
  UINT16 Length;
  UINT8  Digest[SHA256_DIGEST_SIZE];
} DIGEST_ENTRY;

typedef struct {
  GUID         Name;
  UINT16       Length;
  DIGEST_ENTRY CommandLine, Initrd, Kernel;
} DIGEST_TABLE;
#pragma pack()

#define MAX_PARTS 2

// SOURCE says where the host offers a blob: as a named file of fw_cfg, or else in the numbered
// items of QEMU's -kernel, -initrd and -append.
typedef struct {
  CONST CHAR8          *Subject;
  CONST CHAR8          *File;
  UINTN                Parts;
  FIRMWARE_CONFIG_ITEM Sizes[MAX_PARTS], Contents[MAX_PARTS];
} SOURCE;

STATIC CONST SOURCE mCommandLine = {
  "the command line", "etc/boot/cmdline", 1,
  { QemuFwCfgItemCommandLineSize }, { QemuFwCfgItemCommandLineData }
};
STATIC CONST SOURCE mKernel = {
  "the kernel", "etc/boot/kernel", 2,
  { QemuFwCfgItemKernelSetupSize, QemuFwCfgItemKernelSize },
  { QemuFwCfgItemKernelSetupData, QemuFwCfgItemKernelData }
};
STATIC CONST SOURCE mInitrd = {
  "the initrd", "etc/boot/initrd", 1, { QemuFwCfgItemInitrdSize }, { QemuFwCfgItemInitrdData }
};

typedef struct {
  FIRMWARE_CONFIG_ITEM Item;
  UINTN                Size;  // below 4 GiB
} PART;

typedef struct {
  UINT8 *Data;
  UINTN Size;
} BLOB;

// FindParts asks the host for each size once. It leaves unused parts as they are.
STATIC VOID FindParts (CONST SOURCE *Source, PART Parts[MAX_PARTS]) {
  RETURN_STATUS Status = QemuFwCfgFindFile (Source->File, &Parts[0].Item, &Parts[0].Size);
  if (Status == RETURN_SUCCESS) {
    return;
  }
  for (UINTN I = 0; I < Source->Parts; I++) {
    QemuFwCfgSelectItem (Source->Sizes[I]);
    Parts[I].Size = QemuFwCfgRead32 ();
    Parts[I].Item = Source->Contents[I];
  }
}

// ReadPart reads in pieces, because each passes through memory that is shared with the host.
STATIC VOID ReadPart (PART Part, UINT8 *To) {
  QemuFwCfgSelectItem (Part.Item);
  for (UINTN At = 0; At < Part.Size; At += SIZE_1MB) {
    QemuFwCfgReadBytes (MIN (Part.Size - At, SIZE_1MB), To + At);
  }
}

// FetchVerified copies a blob into private memory, and returns only if that copy has the digest.
STATIC BLOB FetchVerified (CONST SOURCE *Source, CONST DIGEST_ENTRY *Measured) {
  PART Parts[MAX_PARTS] = { 0 };
  FindParts (Source, Parts);
  BLOB Blob = { .Size = Parts[0].Size + Parts[1].Size };
  if (Blob.Size == 0) {
    Stop (Source->Subject, " is missing");
  }
  Blob.Data = AllocatePages (EFI_SIZE_TO_PAGES (Blob.Size));
  if (Blob.Data == NULL) {
    Stop (Source->Subject, " does not fit: give the machine more memory");
  }
  ReadPart (Parts[0], Blob.Data);
  ReadPart (Parts[1], Blob.Data + Parts[0].Size);

  UINT8   Digest[SHA256_DIGEST_SIZE];
  BOOLEAN Hashed = Sha256HashAll (Blob.Data, Blob.Size, Digest);
  if (!Hashed || CompareMem (Digest, Measured->Digest, sizeof Digest) != 0) {
    Stop (Source->Subject, " is not the measured one");
  }
  return Blob;
}

// Require stops if a step with verified input failed, which only a lack of memory can cause.
STATIC VOID Require (EFI_STATUS Status) {
  if (EFI_ERROR (Status)) {
    Stop (mKernel.Subject, " cannot be loaded: give the machine more memory");
  }
}

STATIC VOID SetCommandLine (EFI_HANDLE Image, BLOB Line) {
  EFI_LOADED_IMAGE_PROTOCOL *Loaded;
  CHAR16                    *Wide;

  Require (gBS->HandleProtocol (Image, &gEfiLoadedImageProtocolGuid, (VOID **)&Loaded));
  Require (gBS->AllocatePool (EfiLoaderData, Line.Size * sizeof *Wide, (VOID **)&Wide));
  for (UINTN I = 0; I < Line.Size; I++) {
    Wide[I] = Line.Data[I];
  }
  Loaded->LoadOptions     = Wide;
  Loaded->LoadOptionsSize = (UINT32)(Line.Size * sizeof *Wide);
}

// ExtendRtmr1 records the kernel on TDX. MRTD covers the table already, but nodes take a zero in
// RTMR1 for a firmware that starts any kernel.
STATIC VOID ExtendRtmr1 (CONST DIGEST_TABLE *Table) {
  UINT32     Digest[SHA384_DIGEST_SIZE / sizeof (UINT32)];
  BOOLEAN    Hashed = Sha384HashAll (Table, sizeof *Table, (UINT8 *)Digest);
  EFI_STATUS Status = Hashed ? TdExtendRtmr (Digest, sizeof Digest, 1) : EFI_ABORTED;
  if (EFI_ERROR (Status)) {
    Stop ("RTMR1", " cannot be extended");
  }
}

STATIC VOID EFIAPI Boot (EFI_BDS_ARCH_PROTOCOL *This) {
  DIGEST_TABLE Table;  // copied before any memory holds bytes of the host
  CopyMem (&Table, (VOID *)(UINTN)FixedPcdGet32 (PcdQemuHashTableBase), sizeof Table);
  if (Table.Length != sizeof Table) {
    Stop ("the table of digests", " is missing");
  }
  BLOB Line   = FetchVerified (&mCommandLine, &Table.CommandLine);
  BLOB Kernel = FetchVerified (&mKernel, &Table.Kernel);
  BLOB Initrd = FetchVerified (&mInitrd, &Table.Initrd);
  if (TdIsEnabled ()) {
    ExtendRtmr1 (&Table);
  }

  EFI_HANDLE Image = NULL;
  Require (InstallTables ());
  Require (InstallInitrd (Initrd.Data, Initrd.Size));
  Require (gBS->LoadImage (FALSE, gImageHandle, NULL, Kernel.Data, Kernel.Size, &Image));
  SetCommandLine (Image, Line);
  WriteSerial ("\r\nloader: starting the measured kernel\r\n");
  gBS->StartImage (Image, NULL, NULL);
  Stop (mKernel.Subject, " returned: give the machine more memory");
}

EFI_STATUS EFIAPI LoaderEntry (EFI_HANDLE Self, EFI_SYSTEM_TABLE *System) {
  return InstallServices (Boot);
}
