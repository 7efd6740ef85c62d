; The code behind all gates. It saves the registers, and lets HandleEvent decide.
; The firmware is compiled without SSE, so the general registers are all that a handler can change.

#include "Events.h"

DEFAULT REL
SECTION .text

extern ASM_PFX(HandleEvent)
global ASM_PFX(GateCode)

ASM_PFX(GateCode):
%assign Vector 0
%rep 256
    push    strict dword Vector
    jmp     strict near SaveRegisters
%assign Vector Vector + 1
%endrep

%macro PushAll 1-*
%rep %0
%rotate -1
    push    %1
%endrep
%endmacro

%macro PopAll 1-*
%rep %0
    pop     %1
%rotate 1
%endrep
%endmacro

; This is the order of EFI_SYSTEM_CONTEXT_X64. The first RBX holds the place of RSP.
%define REGISTERS rdi, rsi, rbp, rbx, rbx, rdx, rcx, rax, r8, r9, r10, r11, r12, r13, r14, r15

SaveRegisters:
    PushAll REGISTERS
    cld
    mov     rbx, rsp
    mov     rcx, rsp
    and     rsp, -16
    sub     rsp, 4 * 8
    call    ASM_PFX(HandleEvent)
    mov     rsp, rbx
    PopAll  REGISTERS
    mov     esp, EVENT_FRAME
    iretq
