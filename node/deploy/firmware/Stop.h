// How the firmware says why it starts no kernel.

#ifndef STOP_H_
#define STOP_H_

// WriteSerial writes to the first serial port.
VOID WriteSerial (CONST CHAR8 *Text);

// Stop prints "firmware: ", the subject and the reason as one line, and powers the machine off.
// If the host ignores that, the processor spins.
VOID NORETURN Stop (CONST CHAR8 *Subject, CONST CHAR8 *Reason);

#endif
