#include "textflag.h"

// A goroutine's descriptor begins with the two bounds of its stack. Go's own cgo relies on that.
TEXT ·goroutineStackBytes(SB), NOSPLIT, $0-8
	MOVQ TLS, CX
	MOVQ 0(CX)(TLS*1), AX
	MOVQ 8(AX), AX
	SUBQ SP, AX
	MOVQ AX, ret+0(FP)
	RET
