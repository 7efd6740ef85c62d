package vm

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"concordat/node/tools/enclave/image"
	"concordat/tests/fixture"
)

func TestEachFirmwareIsNamedWithWhomItTrusts(t *testing.T) {
	own := map[string]string{image.TerminatedCommandLineFile: "00"}
	snp := &image.Manifest{For: image.SNP, Outputs: own, DigestsAddress: 0x810c00}
	tdx := &image.Manifest{For: image.TDX, Outputs: own, MemoryMiB: 4096}
	like := &image.Manifest{For: image.TDX, Outputs: own}
	oldSNP, oldTDX := &image.Manifest{For: image.SNP}, &image.Manifest{For: image.TDX}
	const files, trust = "-bios /i/OVMF.fd -fw_cfg name=etc/boot/kernel", "you trust"
	for i, tt := range []struct {
		m             Machine
		args, warning string // or the error
	}{
		{Machine{Manifest: snp}, files, ""},
		{Machine{Manifest: snp}, "-cpu max,tsc=off", ""},
		{Machine{Manifest: tdx, CPUs: 2}, "-accel tcg,thread=single", trust},
		{Machine{Manifest: snp}, "addr=0x810c00,file=/i/digests", ""},
		{Machine{Manifest: snp, Confidential: true}, "-kernel /i/vmlinuz", ""},
		{Machine{Manifest: snp, Confidential: true, Firmware: "/f"}, "-bios /i/OVMF.fd", "has no effect"},
		{Machine{Manifest: snp, MemoryMiB: 1 << 20}, files, "more than 512GB"},
		{Machine{Manifest: oldSNP}, "-kernel /i/vmlinuz", "lets the host run any program"},
		{Machine{Manifest: oldSNP, Confidential: true}, "-bios /i/OVMF.fd", "lets the host run any program"},
		{Machine{Manifest: tdx}, files, ""},
		{Machine{Manifest: tdx, Confidential: true, MemoryMiB: 4096}, files, ""},
		{Machine{Manifest: tdx, Confidential: true, MemoryMiB: 8192}, files, "MEMORY=8192MB"},
		{Machine{Manifest: tdx, Confidential: true, Firmware: "/f"}, "-bios /f -drive", "LIKE=QUOTE"},
		{Machine{Manifest: tdx, Confidential: true, CPUs: 2}, "starts one processor", trust},
		{Machine{Manifest: tdx, CPUs: 2}, "-bios " + emulationFirmware, trust},
		{Machine{Manifest: like}, files, ""},
		{Machine{Manifest: like, Confidential: true}, "name that with --firmware", trust},
		{Machine{Manifest: like, Confidential: true, Firmware: "/f", CPUs: 4}, "-smp 4", trust},
		{Machine{Manifest: oldTDX}, "/i/boot.img", trust},
	} {
		tt.m.Image, tt.m.CPUs = "/i", max(tt.m.CPUs, 1)
		fixture.Contains(t, fmt.Sprint(tt.m.Args()), tt.args)
		warnings := strings.Join(tt.m.Warnings(), "\n")
		fixture.Contains(t, warnings, tt.warning)
		fixture.Equal(t, warnings == "", tt.warning == "", "row", i)
	}
}

func TestARefusalOfTheFirmwareEndsTheRun(t *testing.T) {
	const refusal = "firmware: the kernel is missing\r\n"
	var messages bytes.Buffer
	r := Runner{Program: "sh", Log: io.Discard, Stderr: &messages, Args: []string{
		"-c", `printf %s "$0"; printf '%s\n' "$@" >&2`, refusal, "qemu: something else",
		`qemu: -fw_cfg name=etc/boot/kernel,file=k: warning: names should be prefixed with "opt/"`,
	}}
	fixture.Fails(t, r.Run(), ErrRefused)
	fixture.Equal(t, messages.String(), "qemu: something else\n")

	ofAnApp := strings.NewReader("machine: started\r\n" + refusal)
	fixture.Equal(t, copyLog(io.Discard, ofAnApp, io.Discard), restarted)
}

func TestABootWithoutAFirstProcessEndsTheRun(t *testing.T) {
	const loader = "echo loader: starting the measured kernel; "
	for script, want := range map[string]string{
		":":                   "during its boot, in the firmware",
		"echo BdsDxe: a disk": "during its boot, in the firmware",
		loader:                "during its boot, in the kernel",

		loader + "echo firmware: the kernel returned":                            ErrRefused.Error(),
		`if test -e "$0"; then ` + loader + `else : >"$0"; echo machine: up; fi`: "boot, in the kernel",
	} {
		r := Runner{Program: "sh", Log: io.Discard, Args: []string{"-c", script, t.TempDir() + "/booted"}}
		fixture.Fails(t, r.Run(), want, script)
	}
}
