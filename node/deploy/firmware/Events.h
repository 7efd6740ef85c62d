// The private page on which the firmware takes every exception and interrupt. edk2 keeps it for
// calls to an SVSM, which this image never has. The TSS lies above the stack.

#ifndef EVENTS_H_
#define EVENTS_H_

#define EVENT_PAGE       0x80F000
#define EVENT_STACK_TOP  (EVENT_PAGE + 0xF80)

// The processor pushes RIP, CS, RFLAGS, RSP and SS to this address, and an error code below it.
#define EVENT_FRAME  (EVENT_STACK_TOP - 5 * 8)

// Each vector has this many bytes of code in Gates.nasm.
#define GATE_CODE_SIZE  10

#endif
