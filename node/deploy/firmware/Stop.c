// Stop, and edk2's DebugLib on top of it. edk2 checks much of the host's input only by assertions,
// so they stay in, and each one that fails powers the machine off. All other output is dropped.

#include <Base.h>
#include <Library/DebugLib.h>
#include <Library/IoLib.h>

#include "Stop.h"

#define SERIAL_DATA         0x3F8
#define SERIAL_LINE_STATUS  0x3FD
#define SERIAL_READY        BIT5
#define SERIAL_MAX_POLLS    100000

// The power management of the chipset Q35, in the configuration space of its device 31.
#define PCI_ADDRESS       0xCF8
#define PCI_DATA          0xCFC
#define LPC_PM_BASE       0x8000F840
#define LPC_ACPI_CONTROL  0x8000F844
#define ACPI_ENABLE       BIT7
#define PM_BASE           0x600
#define PM_CONTROL        (PM_BASE + 4)
#define SLEEP_ENABLE      BIT13

VOID WriteSerial (CONST CHAR8 *Text) {
  for ( ; *Text != 0; Text++) {
    for (UINTN Polls = 0; Polls < SERIAL_MAX_POLLS; Polls++) {
      UINT8 Status = IoRead8 (SERIAL_LINE_STATUS);
      if ((Status & SERIAL_READY) != 0) {
        break;
      }
    }
    IoWrite8 (SERIAL_DATA, (UINT8)*Text);
  }
}

// PowerOff sets the chipset up itself, because a check may fail before edk2 has done that.
STATIC VOID PowerOff (VOID) {
  IoWrite32 (PCI_ADDRESS, LPC_PM_BASE);
  IoWrite32 (PCI_DATA, PM_BASE | 1);
  IoWrite32 (PCI_ADDRESS, LPC_ACPI_CONTROL);
  IoWrite8 (PCI_DATA, ACPI_ENABLE);
  IoWrite16 (PM_CONTROL, SLEEP_ENABLE);
}

VOID Stop (CONST CHAR8 *Subject, CONST CHAR8 *Reason) {
  WriteSerial ("\r\nfirmware: ");
  WriteSerial (Subject);
  WriteSerial (Reason);
  WriteSerial ("\r\n");
  PowerOff ();
  for ( ; ; ) {
  }
}

VOID EFIAPI DebugAssert (CONST CHAR8 *File, UINTN Line, CONST CHAR8 *Condition) {
  CHAR8 Reason[] = ":00000 stopped the boot";

  for (UINTN At = 5; At > 0; At--) {
    Reason[At] = (CHAR8)('0' + Line % 10);
    Line /= 10;
  }
  Stop (File, Reason);
}

BOOLEAN EFIAPI DebugAssertEnabled (VOID) { return TRUE; }
BOOLEAN EFIAPI DebugPrintEnabled (VOID) { return FALSE; }
BOOLEAN EFIAPI DebugPrintLevelEnabled (CONST UINTN Level) { return FALSE; }
BOOLEAN EFIAPI DebugCodeEnabled (VOID) { return FALSE; }
BOOLEAN EFIAPI DebugClearMemoryEnabled (VOID) { return FALSE; }
VOID EFIAPI DebugPrint (UINTN Level, CONST CHAR8 *Format, ...) { }
VOID *EFIAPI DebugClearMemory (VOID *Buffer, UINTN Length) { return Buffer; }
