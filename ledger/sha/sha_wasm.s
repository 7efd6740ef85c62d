#include "textflag.h"

// R0 to R7 are the working variables. R8 points to the hash value, R9 into the block, R10 into the
// constants, and R11 into the message schedule, which is the frame. R12 is a temporary.
// Go's registers have 64 bits, so GET and SET convert. Browsers compile that to nothing.

#define GET(r) Get r; I32WrapI64
#define SET(r) I64ExtendI32U; Set r
#define WORD(r, at) GET(r); I32Load $(4*(at))
#define ADVANCE(r, words) Get r; I64Const $(4*(words)); I64Add; Set r
#define ROTR(r, n) GET(r); I32Const $n; I32Rotr

// The functions of FIPS 180-4 section 4.1.2. Each leaves its value on the stack.
#define CH(x, y, z) GET(y); GET(z); I32Xor; GET(x); I32And; GET(z); I32Xor
#define MAJ(x, y, z) GET(x); GET(y); I32Xor; GET(y); GET(z); I32Xor; I32And; GET(y); I32Xor
#define SUM(x, l, m, n) ROTR(x, l); ROTR(x, m); I32Xor; ROTR(x, n); I32Xor
#define SIGMA(at, l, m, n) \
	WORD(R11, at); SET(R12); \
	ROTR(R12, l); ROTR(R12, m); I32Xor; GET(R12); I32Const $n; I32ShrU; I32Xor

// ROUND is step 3 for one word. It changes d and h, and the next round renames the variables.
#define ROUND(at, a, b, c, d, e, f, g, h) \
	WORD(R10, at); WORD(R11, at); I32Add; GET(h); I32Add; \
	CH(e, f, g); I32Add; SUM(e, 6, 11, 25); I32Add; SET(R12); \
	GET(d); GET(R12); I32Add; SET(d); \
	SUM(a, 2, 13, 22); MAJ(a, b, c); I32Add; GET(R12); I32Add; SET(h)

// REWIND points R11 to the first word of the schedule. UNTIL ends a loop when it is at a word.
#define REWIND Get SP; SET(R11)
#define UNTIL(at) GET(R11); Get SP; I32Const $(4*(at)); I32Add; I32Ne; BrIf $0; End

#define LOAD(at, r) WORD(R8, at); SET(r)
#define ADD(at, r) GET(R8); WORD(R8, at); GET(r); I32Add; I32Store $(4*(at))

// func compress(h *[8]uint32, b *block, k *[64]uint32)
TEXT ·compress(SB), NOSPLIT, $256-24
	MOVD h+0(FP), R8
	MOVD b+8(FP), R9
	MOVD k+16(FP), R10

	// The first 16 words of the schedule are the block, which is big-endian.
	REWIND
	Loop
		WORD(R9, 0); SET(R12)
		GET(R11)
		ROTR(R12, 8); I32Const $-0x00ff0100; I32And // 0xff00ff00
		ROTR(R12, 24); I32Const $0x00ff00ff; I32And
		I32Or
		I32Store $0
		ADVANCE(R9, 1)
		ADVANCE(R11, 1)
	UNTIL(16)

	// Each other word follows from the 16 before it.
	REWIND
	Loop
		GET(R11)
		WORD(R11, 0); SIGMA(1, 7, 18, 3); I32Add
		WORD(R11, 9); I32Add; SIGMA(14, 17, 19, 10); I32Add
		I32Store $(4*16)
		ADVANCE(R11, 1)
	UNTIL(48)

	LOAD(0, R0); LOAD(1, R1); LOAD(2, R2); LOAD(3, R3)
	LOAD(4, R4); LOAD(5, R5); LOAD(6, R6); LOAD(7, R7)
	REWIND
	Loop
		ROUND(0, R0, R1, R2, R3, R4, R5, R6, R7)
		ROUND(1, R7, R0, R1, R2, R3, R4, R5, R6)
		ROUND(2, R6, R7, R0, R1, R2, R3, R4, R5)
		ROUND(3, R5, R6, R7, R0, R1, R2, R3, R4)
		ROUND(4, R4, R5, R6, R7, R0, R1, R2, R3)
		ROUND(5, R3, R4, R5, R6, R7, R0, R1, R2)
		ROUND(6, R2, R3, R4, R5, R6, R7, R0, R1)
		ROUND(7, R1, R2, R3, R4, R5, R6, R7, R0)
		ADVANCE(R10, 8)
		ADVANCE(R11, 8)
	UNTIL(64)
	ADD(0, R0); ADD(1, R1); ADD(2, R2); ADD(3, R3)
	ADD(4, R4); ADD(5, R5); ADD(6, R6); ADD(7, R7)
	RET
