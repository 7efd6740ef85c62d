// Exceptions and interrupts, in the place of edk2's CpuExceptionHandlerLib. An SEV-SNP host can
// raise any vector at any instruction, with any error code or none. So every gate switches to one
// fixed stack, and only the emulation of an instruction that needs the host ever returns.

#include <PiPei.h>
#include <Library/BaseLib.h>
#include <Library/BaseMemoryLib.h>
#include <Library/CcExitLib.h>
#include <Library/CcProbeLib.h>
#include <Library/CpuExceptionHandlerLib.h>
#include <Library/DebugLib.h>
#include <Register/Amd/Msr.h>

#include "../OvmfPkg/Library/CcExitLib/CcInstruction.h"
#include "Events.h"

#define APIC_PAGE  0xFEE00000

// From this number on, the firmware and the kernel's stub use only registers that the processor
// keeps for the guest: EFER, the base of GS, the GHCB's address and SEV_STATUS.
#define FIRST_PRIVATE_MSR  0xC0000000

// KVM logs this number and the vector when the firmware asks it to end the machine.
#define TERMINATION_SET  0xC

// SAVED is what Gates.nasm pushes below the processor's frame.
typedef struct {
  UINT64 Registers[16];
  UINT64 Vector;
} SAVED;

typedef struct {
  UINT64 Rip, Cs, Rflags, Rsp, Ss;
} FRAME;

VOID EFIAPI GateCode (VOID);

// Halt ends the machine, and writes only to the stack. On SEV-SNP it cannot print, because each
// access to a port would be a nested #VC.
STATIC VOID NORETURN Halt (UINT64 Vector) {
  if (CcProbe () == CcGuestTypeAmdSev) {
    AsmWriteMsr64 (MSR_SEV_ES_GHCB, Vector << 16 | TERMINATION_SET << 12 | GHCB_INFO_TERMINATE_REQUEST);
    AsmVmgExit ();
  } else {
    DebugAssert ("exception", Vector, "");
  }
  for ( ; ; ) {
  }
}

// IsApicOperand is true if the operand lies in the only device that the firmware reaches as memory.
STATIC BOOLEAN IsApicOperand (EFI_SYSTEM_CONTEXT_X64 *Context, CC_INSTRUCTION_DATA *Instruction) {
  CcDecodeModRm (Context, Instruction);
  return Instruction->Ext.ModRm.Mod != 3 && (UINT64)Instruction->Ext.RmData - APIC_PAGE < SIZE_4KB;
}

// IsGenuineVc is true if the interrupted instruction raises a #VC with this error code by itself.
// edk2's own check drops the first byte of a long opcode, and so takes XOR (31) for RDTSC (0F 31).
STATIC BOOLEAN IsGenuineVc (EFI_SYSTEM_CONTEXT_X64 *Context) {
  CC_INSTRUCTION_DATA Instruction;
  if (EFI_ERROR (CcInitInstructionData (&Instruction, NULL, Context))) {
    return FALSE;
  }
  UINT64 Exit = Context->ExceptionData;
  switch (Instruction.OpCodeSize == 2 ? 0x0F00 | Instruction.OpCodes[1] : Instruction.OpCodes[0]) {
    case 0x0F09:
      return Exit == SVM_EXIT_WBINVD;
    case 0x0FA2:
      return Exit == SVM_EXIT_CPUID;
    case 0x0F30:  // WRMSR
    case 0x0F32:  // RDMSR
      return Exit == SVM_EXIT_MSR && (UINT32)Context->Rcx < FIRST_PRIVATE_MSR;
    case 0x6C ... 0x6F:  // INS and OUTS
    case 0xE4 ... 0xE7:  // IN and OUT with a constant port
    case 0xEC ... 0xEF:  // IN and OUT with the port in DX
      return Exit == SVM_EXIT_IOIO_PROT;
    case 0x89:  // MOV to memory
    case 0x8B:  // MOV from memory
      return Exit == SVM_EXIT_NPF && IsApicOperand (Context, &Instruction);
    default:
      return FALSE;
  }
}

// Emulate lets edk2 ask the host for the instruction's result. It fails for any other event.
STATIC EFI_STATUS Emulate (UINT64 Vector, EFI_SYSTEM_CONTEXT_X64 *Context) {
  EFI_EXCEPTION_TYPE Type   = (EFI_EXCEPTION_TYPE)Vector;
  EFI_SYSTEM_CONTEXT System = { .SystemContextX64 = Context };

  if (CcProbe () == CcGuestTypeAmdSev && Vector == VC_EXCEPTION && IsGenuineVc (Context)) {
    return CcExitHandleVc (&Type, System);
  }
  if (CcProbe () == CcGuestTypeIntelTdx && Vector == VE_EXCEPTION) {
    return CcExitHandleVe (&Type, System);  // it asks the TDX module whether there was a #VE
  }
  return EFI_UNSUPPORTED;
}

// HandleEvent is called by Gates.nasm. An event that interrupts a handler has overwritten that
// handler's frame. The interrupted RSP shows this, from the handler's first instruction to its last.
__attribute__ ((used)) VOID EFIAPI HandleEvent (SAVED *Saved) {
  FRAME   *Frame   = (FRAME *)EVENT_FRAME;
  BOOLEAN IsNested = Frame->Rsp - EVENT_PAGE < SIZE_4KB;

  EFI_SYSTEM_CONTEXT_X64 Context;
  ZeroMem (&Context, sizeof Context);
  CopyMem (&Context.Rdi, Saved->Registers, sizeof Saved->Registers);
  // If a #VC comes without an error code, its vector lies in that place, and no instruction has it.
  Context.ExceptionData = *(UINT64 *)(EVENT_FRAME - 8);
  Context.Rip           = Frame->Rip;
  Context.Rsp           = Frame->Rsp;
  if (IsNested || EFI_ERROR (Emulate (Saved->Vector, &Context))) {
    Halt (Saved->Vector);
  }
  CopyMem (Saved->Registers, &Context.Rdi, sizeof Saved->Registers);
  Frame->Rip = Context.Rip;
}

// LoadTss names the stack. The processor keeps the descriptor, so edk2's GDTs need not have it.
STATIC VOID LoadTss (VOID) {
  IA32_TASK_STATE_SEGMENT *Tss = (IA32_TASK_STATE_SEGMENT *)EVENT_STACK_TOP;
  ZeroMem (Tss, sizeof *Tss);
  Tss->IST[0] = EVENT_STACK_TOP;

  UINT64          Gdt[3]    = { 0, BIT47 | (UINT64)IA32_GDT_TYPE_TSS << 40 | (UINTN)Tss << 16 | (sizeof *Tss - 1) };
  IA32_DESCRIPTOR Temporary = { sizeof Gdt - 1, (UINTN)Gdt }, Previous;
  AsmReadGdtr (&Previous);
  AsmWriteGdtr (&Temporary);
  AsmWriteTr (sizeof Gdt[0]);
  AsmWriteGdtr (&Previous);
}

// Each phase calls this, and so points the gates at its own copy of this library. Meanwhile there
// is no IDT, because a half-written gate leads anywhere.
EFI_STATUS EFIAPI InitializeCpuExceptionHandlers (EFI_VECTOR_HANDOFF_INFO *VectorInfo) {
  IA32_DESCRIPTOR Idt, Empty = { 0 };
  AsmReadIdtr (&Idt);
  AsmWriteIdtr (&Empty);
  LoadTss ();
  CcProbe ();  // its first call in DXE writes a variable, which a handler must not do
  IA32_IDT_GATE_DESCRIPTOR *Gates = (IA32_IDT_GATE_DESCRIPTOR *)Idt.Base;
  for (UINTN Vector = 0; Vector < (Idt.Limit + 1U) / sizeof *Gates; Vector++) {
    UINTN Code = (UINTN)GateCode + Vector * GATE_CODE_SIZE;
    Gates[Vector] = (IA32_IDT_GATE_DESCRIPTOR) { .Bits = {
      .OffsetLow = (UINT16)Code, .OffsetHigh = (UINT16)(Code >> 16), .OffsetUpper = (UINT32)(Code >> 32),
      .Selector = AsmReadCs (), .GateType = IA32_IDT_GATE_TYPE_INTERRUPT_32,
      .Reserved_0 = 1  // the first stack of the TSS
    } };
  }
  AsmWriteIdtr (&Idt);
  return EFI_SUCCESS;
}

EFI_STATUS EFIAPI RegisterCpuInterruptHandler (EFI_EXCEPTION_TYPE Type, EFI_CPU_INTERRUPT_HANDLER Handler) {
  return EFI_UNSUPPORTED;
}
