#include "textflag.h"

// R0 to R7 are the working variables. R8 points to the hash value, R9 to the block, and R10 to the
// message schedule, which is the frame. R11 is the word of the round, and R12 a temporary.
// Go's registers have 64 bits, so GET and SET convert. Browsers compile that to nothing.

#define GET(r) Get r; I32WrapI64
#define SET(r) I64ExtendI32U; Set r
#define CONST(n) I64Const $n; I32WrapI64
#define WORD(r, at) GET(r); I32Load $(4*(at))
#define ROTR(r, n) GET(r); I32Const $n; I32Rotr

// The functions of FIPS 180-4 section 4.1.2. Each leaves its value on the stack.
#define CH(x, y, z) GET(y); GET(z); I32Xor; GET(x); I32And; GET(z); I32Xor
#define MAJ(x, y, z) GET(x); GET(y); I32Xor; GET(y); GET(z); I32Xor; I32And; GET(y); I32Xor
#define SUM(x, l, m, n) ROTR(x, l); ROTR(x, m); I32Xor; ROTR(x, n); I32Xor
#define SIGMA(at, l, m, n) \
	WORD(R10, at); SET(R12); \
	ROTR(R12, l); ROTR(R12, m); I32Xor; GET(R12); I32Const $n; I32ShrU; I32Xor

// READ and NEXT are step 1 of section 6.2.2 for one word. The first 16 are the block, which is
// big-endian. Each other one follows from the 16 before it.
#define READ(at) \
	WORD(R9, at); SET(R12); \
	ROTR(R12, 8); CONST(0xff00ff00); I32And; ROTR(R12, 24); CONST(0x00ff00ff); I32And; I32Or
#define NEXT(at) \
	WORD(R10, at-16); SIGMA(at-15, 7, 18, 3); I32Add; \
	WORD(R10, at-7); I32Add; SIGMA(at-2, 17, 19, 10); I32Add

// ROUND is step 3 for the word on the stack. It changes d and h, and the next round renames the
// variables.
#define ROUND(at, k, a, b, c, d, e, f, g, h) \
	SET(R11); GET(R10); GET(R11); I32Store $(4*(at)); \
	CONST(k); GET(R11); I32Add; GET(h); I32Add; \
	CH(e, f, g); I32Add; SUM(e, 6, 11, 25); I32Add; SET(R12); \
	GET(d); GET(R12); I32Add; SET(d); \
	SUM(a, 2, 13, 22); MAJ(a, b, c); I32Add; GET(R12); I32Add; SET(h)

// EIGHT rounds give each variable its name back.
#define EIGHT(word, at, k0, k1, k2, k3, k4, k5, k6, k7) \
	word(at+0); ROUND(at+0, k0, R0, R1, R2, R3, R4, R5, R6, R7); \
	word(at+1); ROUND(at+1, k1, R7, R0, R1, R2, R3, R4, R5, R6); \
	word(at+2); ROUND(at+2, k2, R6, R7, R0, R1, R2, R3, R4, R5); \
	word(at+3); ROUND(at+3, k3, R5, R6, R7, R0, R1, R2, R3, R4); \
	word(at+4); ROUND(at+4, k4, R4, R5, R6, R7, R0, R1, R2, R3); \
	word(at+5); ROUND(at+5, k5, R3, R4, R5, R6, R7, R0, R1, R2); \
	word(at+6); ROUND(at+6, k6, R2, R3, R4, R5, R6, R7, R0, R1); \
	word(at+7); ROUND(at+7, k7, R1, R2, R3, R4, R5, R6, R7, R0)

#define LOAD(at, r) WORD(R8, at); SET(r)
#define ADD(at, r) GET(R8); WORD(R8, at); GET(r); I32Add; I32Store $(4*(at))

// compress has no loop, so that a processor computes the schedule while it waits for a round. The
// constants are those of section 4.2.2.
//
// func compress(h *[8]uint32, b *block)
TEXT ·compress(SB), NOSPLIT, $256-16
	MOVD h+0(FP), R8
	MOVD b+8(FP), R9
	Get SP; SET(R10)
	LOAD(0, R0); LOAD(1, R1); LOAD(2, R2); LOAD(3, R3)
	LOAD(4, R4); LOAD(5, R5); LOAD(6, R6); LOAD(7, R7)
	EIGHT(READ, 0, 0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5)
	EIGHT(READ, 8, 0xd807aa98, 0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174)
	EIGHT(NEXT, 16, 0xe49b69c1, 0xefbe4786, 0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da)
	EIGHT(NEXT, 24, 0x983e5152, 0xa831c66d, 0xb00327c8, 0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967)
	EIGHT(NEXT, 32, 0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13, 0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85)
	EIGHT(NEXT, 40, 0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819, 0xd6990624, 0xf40e3585, 0x106aa070)
	EIGHT(NEXT, 48, 0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a, 0x5b9cca4f, 0x682e6ff3)
	EIGHT(NEXT, 56, 0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7, 0xc67178f2)
	ADD(0, R0); ADD(1, R1); ADD(2, R2); ADD(3, R3)
	ADD(4, R4); ADD(5, R5); ADD(6, R6); ADD(7, R7)
	RET
