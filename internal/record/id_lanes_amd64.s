//go:build !purego

#include "go_asm.h"
#include "textflag.h"

// SHA-256 (FIPS 180-4, section 6.2.2) of 16 messages, one in each 32-bit lane.
//
// Z0-Z7    working variables a to h
// Z8-Z10   temporaries
// Z11-Z13  permutations
// Z16-Z31  16 words of the message schedule

// Truth tables for VPTERNLOGD.
#define XOR3 $0x96
#define CHOOSE $0xca
#define MAJORITY $0xe8

// LOAD reads the block of a lane as big-endian words.
#define LOAD(lane, w) \
	VMOVDQU32 (lane*const_laneSize)(SI), w; \
	VPSHUFB Z11, w, w

// ZIP interleaves the words of x and y: their low halves into x, their high halves into y.
#define ZIP(x, y) \
	VMOVDQA32 x, Z8; \
	VPERMT2D y, Z12, x; \
	VPERMT2D Z8, Z13, y

// SIGMA adds (x rotated by i) ^ (x rotated by j) ^ (x rotated or shifted by k) to sum.
#define SIGMA(x, i, j, op, k, sum) \
	VPRORD i, x, Z8; \
	VPRORD j, x, Z9; \
	op k, x, Z10; \
	VPTERNLOGD XOR3, Z10, Z9, Z8; \
	VPADDD Z8, sum, sum

// LOGIC adds a bitwise function of x, y and z to sum.
#define LOGIC(table, x, y, z, sum) \
	VMOVDQA32 x, Z8; \
	VPTERNLOGD table, z, y, Z8; \
	VPADDD Z8, sum, sum

// ROUND leaves the next a in h and the next e in d.
#define ROUND(t, w, a, b, c, d, e, f, g, h) \
	VPADDD.BCST (t*4)(BX), h, h; \
	VPADDD w, h, h; \
	LOGIC(CHOOSE, e, f, g, h); \
	SIGMA(e, $6, $11, VPRORD, $25, h); \
	VPADDD h, d, d; \
	LOGIC(MAJORITY, a, b, c, h); \
	SIGMA(a, $2, $13, VPRORD, $22, h)

// SCHEDULE replaces W[t-16] with W[t].
#define SCHEDULE(w16, w15, w7, w2) \
	VPADDD w7, w16, w16; \
	SIGMA(w15, $7, $18, VPSRLD, $3, w16); \
	SIGMA(w2, $17, $19, VPSRLD, $10, w16)

// STORE adds a working variable to the state of the active lanes.
#define STORE(i, v) \
	VPADDD (i*64)(DI), v, v; \
	VMOVDQU32 v, K1, (i*64)(DI)

// func compressLanes(state *[8][lanes]uint32, first *byte, active uint16)
TEXT ·compressLanes(SB), NOSPLIT, $0-18
	MOVQ state+0(FP), DI
	MOVQ first+8(FP), SI
	MOVW active+16(FP), AX
	KMOVW AX, K1
	VBROADCASTI32X4 byteSwap<>(SB), Z11
	VPMOVZXBD zipLow<>(SB), Z12
	VPMOVZXBD zipHigh<>(SB), Z13

	LOAD(0, Z16); LOAD(1, Z17); LOAD(2, Z18); LOAD(3, Z19)
	LOAD(4, Z20); LOAD(5, Z21); LOAD(6, Z22); LOAD(7, Z23)
	LOAD(8, Z24); LOAD(9, Z25); LOAD(10, Z26); LOAD(11, Z27)
	LOAD(12, Z28); LOAD(13, Z29); LOAD(14, Z30); LOAD(15, Z31)

	// Transpose, so that each register holds one word of all lanes.
	ZIP(Z16, Z24); ZIP(Z17, Z25); ZIP(Z18, Z26); ZIP(Z19, Z27); ZIP(Z20, Z28); ZIP(Z21, Z29); ZIP(Z22, Z30); ZIP(Z23, Z31)
	ZIP(Z16, Z20); ZIP(Z17, Z21); ZIP(Z18, Z22); ZIP(Z19, Z23); ZIP(Z24, Z28); ZIP(Z25, Z29); ZIP(Z26, Z30); ZIP(Z27, Z31)
	ZIP(Z16, Z18); ZIP(Z17, Z19); ZIP(Z20, Z22); ZIP(Z21, Z23); ZIP(Z24, Z26); ZIP(Z25, Z27); ZIP(Z28, Z30); ZIP(Z29, Z31)
	ZIP(Z16, Z17); ZIP(Z18, Z19); ZIP(Z20, Z21); ZIP(Z22, Z23); ZIP(Z24, Z25); ZIP(Z26, Z27); ZIP(Z28, Z29); ZIP(Z30, Z31)

	VMOVDQU32 0(DI), Z0
	VMOVDQU32 64(DI), Z1
	VMOVDQU32 128(DI), Z2
	VMOVDQU32 192(DI), Z3
	VMOVDQU32 256(DI), Z4
	VMOVDQU32 320(DI), Z5
	VMOVDQU32 384(DI), Z6
	VMOVDQU32 448(DI), Z7
	LEAQ roundConstants<>(SB), BX
	MOVQ $4, CX

rounds:
	ROUND(0, Z16, Z0, Z1, Z2, Z3, Z4, Z5, Z6, Z7)
	ROUND(1, Z17, Z7, Z0, Z1, Z2, Z3, Z4, Z5, Z6)
	ROUND(2, Z18, Z6, Z7, Z0, Z1, Z2, Z3, Z4, Z5)
	ROUND(3, Z19, Z5, Z6, Z7, Z0, Z1, Z2, Z3, Z4)
	ROUND(4, Z20, Z4, Z5, Z6, Z7, Z0, Z1, Z2, Z3)
	ROUND(5, Z21, Z3, Z4, Z5, Z6, Z7, Z0, Z1, Z2)
	ROUND(6, Z22, Z2, Z3, Z4, Z5, Z6, Z7, Z0, Z1)
	ROUND(7, Z23, Z1, Z2, Z3, Z4, Z5, Z6, Z7, Z0)
	ROUND(8, Z24, Z0, Z1, Z2, Z3, Z4, Z5, Z6, Z7)
	ROUND(9, Z25, Z7, Z0, Z1, Z2, Z3, Z4, Z5, Z6)
	ROUND(10, Z26, Z6, Z7, Z0, Z1, Z2, Z3, Z4, Z5)
	ROUND(11, Z27, Z5, Z6, Z7, Z0, Z1, Z2, Z3, Z4)
	ROUND(12, Z28, Z4, Z5, Z6, Z7, Z0, Z1, Z2, Z3)
	ROUND(13, Z29, Z3, Z4, Z5, Z6, Z7, Z0, Z1, Z2)
	ROUND(14, Z30, Z2, Z3, Z4, Z5, Z6, Z7, Z0, Z1)
	ROUND(15, Z31, Z1, Z2, Z3, Z4, Z5, Z6, Z7, Z0)
	DECQ CX
	JZ done

	SCHEDULE(Z16, Z17, Z25, Z30); SCHEDULE(Z17, Z18, Z26, Z31)
	SCHEDULE(Z18, Z19, Z27, Z16); SCHEDULE(Z19, Z20, Z28, Z17)
	SCHEDULE(Z20, Z21, Z29, Z18); SCHEDULE(Z21, Z22, Z30, Z19)
	SCHEDULE(Z22, Z23, Z31, Z20); SCHEDULE(Z23, Z24, Z16, Z21)
	SCHEDULE(Z24, Z25, Z17, Z22); SCHEDULE(Z25, Z26, Z18, Z23)
	SCHEDULE(Z26, Z27, Z19, Z24); SCHEDULE(Z27, Z28, Z20, Z25)
	SCHEDULE(Z28, Z29, Z21, Z26); SCHEDULE(Z29, Z30, Z22, Z27)
	SCHEDULE(Z30, Z31, Z23, Z28); SCHEDULE(Z31, Z16, Z24, Z29)
	ADDQ $64, BX
	JMP rounds

done:
	STORE(0, Z0); STORE(1, Z1); STORE(2, Z2); STORE(3, Z3)
	STORE(4, Z4); STORE(5, Z5); STORE(6, Z6); STORE(7, Z7)
	VZEROUPPER
	RET

// SHA-256 of two messages with the SHA extensions. Their instructions have a long latency, so the
// processor works on one message while it waits for the other.
//
// X0       message words plus constants
// X1-X6    the first message: working variables abef and cdgh, and 16 words of the schedule
// X7-X12   the same for the second message
// X13      temporary
// X14      byteSwap

// FOUR does rounds 4i to 4i+3 with the words w.
#define FOUR(i, w, abef, cdgh) \
	VPADDD (i*16)(BX), w, X0; \
	SHA256RNDS2 X0, abef, cdgh; \
	VPSHUFD $0x0e, X0, X0; \
	SHA256RNDS2 X0, cdgh, abef

// READ does four rounds with words from the blocks.
#define READ(i, v, w) \
	VMOVDQU (i*16)(SI), v; VPSHUFB X14, v, v; FOUR(i, v, X1, X2); \
	VMOVDQU (i*16)(DX), w; VPSHUFB X14, w, w; FOUR(i, w, X7, X8)

// EXTEND replaces the oldest four words of the schedule with the next four.
#define EXTEND(w16, w12, w8, w4) \
	SHA256MSG1 w12, w16; \
	VPALIGNR $4, w8, w4, X13; \
	VPADDD X13, w16, w16; \
	SHA256MSG2 w4, w16

// SIXTEEN does rounds 4i to 4i+15 with words that it computes.
#define SIXTEEN(i) \
	EXTEND(X3, X4, X5, X6); FOUR(i, X3, X1, X2); EXTEND(X9, X10, X11, X12); FOUR(i, X9, X7, X8); \
	EXTEND(X4, X5, X6, X3); FOUR((i+1), X4, X1, X2); EXTEND(X10, X11, X12, X9); FOUR((i+1), X10, X7, X8); \
	EXTEND(X5, X6, X3, X4); FOUR((i+2), X5, X1, X2); EXTEND(X11, X12, X9, X10); FOUR((i+2), X11, X7, X8); \
	EXTEND(X6, X3, X4, X5); FOUR((i+3), X6, X1, X2); EXTEND(X12, X9, X10, X11); FOUR((i+3), X12, X7, X8)

// ADVANCE adds working variables to the state.
#define ADVANCE(i, v) \
	VPADDD (i*16)(DI), v, v; \
	VMOVDQU v, (i*16)(DI)

// func compressPair(state *[2]pairState, a, b *byte, blocks int)
TEXT ·compressPair(SB), NOSPLIT, $0-32
	MOVQ state+0(FP), DI
	MOVQ a+8(FP), SI
	MOVQ b+16(FP), DX
	MOVQ blocks+24(FP), CX
	LEAQ roundConstants<>(SB), BX
	VMOVDQU byteSwap<>(SB), X14
	VMOVDQU 0(DI), X1
	VMOVDQU 16(DI), X2
	VMOVDQU 32(DI), X7
	VMOVDQU 48(DI), X8

block:
	READ(0, X3, X9); READ(1, X4, X10); READ(2, X5, X11); READ(3, X6, X12)
	SIXTEEN(4); SIXTEEN(8); SIXTEEN(12)
	ADVANCE(0, X1); ADVANCE(1, X2); ADVANCE(2, X7); ADVANCE(3, X8)
	ADDQ $64, SI
	ADDQ $64, DX
	DECQ CX
	JNZ block
	RET

DATA byteSwap<>+0(SB)/8, $0x0405060700010203
DATA byteSwap<>+8(SB)/8, $0x0c0d0e0f08090a0b
GLOBL byteSwap<>(SB), RODATA|NOPTR, $16

DATA zipLow<>+0(SB)/8, $0x1303120211011000
DATA zipLow<>+8(SB)/8, $0x1707160615051404
GLOBL zipLow<>(SB), RODATA|NOPTR, $16

DATA zipHigh<>+0(SB)/8, $0x0b1b0a1a09190818
DATA zipHigh<>+8(SB)/8, $0x0f1f0e1e0d1d0c1c
GLOBL zipHigh<>(SB), RODATA|NOPTR, $16

// FIPS 180-4, section 4.2.2, in pairs with the first constant in the low half.
DATA roundConstants<>+0(SB)/8, $0x71374491428a2f98
DATA roundConstants<>+8(SB)/8, $0xe9b5dba5b5c0fbcf
DATA roundConstants<>+16(SB)/8, $0x59f111f13956c25b
DATA roundConstants<>+24(SB)/8, $0xab1c5ed5923f82a4
DATA roundConstants<>+32(SB)/8, $0x12835b01d807aa98
DATA roundConstants<>+40(SB)/8, $0x550c7dc3243185be
DATA roundConstants<>+48(SB)/8, $0x80deb1fe72be5d74
DATA roundConstants<>+56(SB)/8, $0xc19bf1749bdc06a7
DATA roundConstants<>+64(SB)/8, $0xefbe4786e49b69c1
DATA roundConstants<>+72(SB)/8, $0x240ca1cc0fc19dc6
DATA roundConstants<>+80(SB)/8, $0x4a7484aa2de92c6f
DATA roundConstants<>+88(SB)/8, $0x76f988da5cb0a9dc
DATA roundConstants<>+96(SB)/8, $0xa831c66d983e5152
DATA roundConstants<>+104(SB)/8, $0xbf597fc7b00327c8
DATA roundConstants<>+112(SB)/8, $0xd5a79147c6e00bf3
DATA roundConstants<>+120(SB)/8, $0x1429296706ca6351
DATA roundConstants<>+128(SB)/8, $0x2e1b213827b70a85
DATA roundConstants<>+136(SB)/8, $0x53380d134d2c6dfc
DATA roundConstants<>+144(SB)/8, $0x766a0abb650a7354
DATA roundConstants<>+152(SB)/8, $0x92722c8581c2c92e
DATA roundConstants<>+160(SB)/8, $0xa81a664ba2bfe8a1
DATA roundConstants<>+168(SB)/8, $0xc76c51a3c24b8b70
DATA roundConstants<>+176(SB)/8, $0xd6990624d192e819
DATA roundConstants<>+184(SB)/8, $0x106aa070f40e3585
DATA roundConstants<>+192(SB)/8, $0x1e376c0819a4c116
DATA roundConstants<>+200(SB)/8, $0x34b0bcb52748774c
DATA roundConstants<>+208(SB)/8, $0x4ed8aa4a391c0cb3
DATA roundConstants<>+216(SB)/8, $0x682e6ff35b9cca4f
DATA roundConstants<>+224(SB)/8, $0x78a5636f748f82ee
DATA roundConstants<>+232(SB)/8, $0x8cc7020884c87814
DATA roundConstants<>+240(SB)/8, $0xa4506ceb90befffa
DATA roundConstants<>+248(SB)/8, $0xc67178f2bef9a3f7
GLOBL roundConstants<>(SB), RODATA|NOPTR, $256
