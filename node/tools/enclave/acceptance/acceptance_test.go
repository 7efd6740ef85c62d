package acceptance

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"concordat/node/attest"
	"concordat/node/tools/enclave/image"
	"concordat/node/tools/enclave/tamper"
	"concordat/tests/fixture"
)

func TestAMachineThatStandsStillNeverHolds(t *testing.T) {
	for _, log := range []string{"", "firmware: no\n"} {
		const name = tamper.ChangedKernel
		c := &check{work: t.TempDir(), out: folder{dir: t.TempDir()}}
		c.Options = Options{Program: "sleep", Timeout: time.Millisecond, Say: func(Step) {}}
		p := fixture.Must(c.start(name, name, []string{"600"}))(t)
		fixture.Must(p.log.Write([]byte(log)))(t)
		result := c.runStep(t.Context(), step{name, func(ctx context.Context) error {
			return c.judgeBoot(ctx, tamper.Boot{Name: name}, &machine{process: p})
		}})
		p.Kill()
		fixture.Equal(t, result, Failed, name, log)
		fixture.Contains(t, c.report.Steps[0].Detail, "more than --timeout 1ms")
	}
}

func TestNothingButHeldStepsAccepts(t *testing.T) {
	r := Report{Confidential: true, Steps: []Step{{Result: Note}, {Result: NotChecked}}}
	fixture.Equal(t, r.judge(), Rejected)
}

func TestOnlyAMachineWithAGatewayLeavesLoopback(t *testing.T) {
	var c check
	fixture.SlicesEqual(t, c.addressFlags(ports{1, 2}),
		words("--address 127.0.0.1:1 --peer-address 127.0.0.1:2"))
	c.plan.Gateway = netip.MustParseAddr("192.0.2.2")
	fixture.SlicesEqual(t, c.addressFlags(ports{1, 2}),
		words("--address 127.0.0.1:1 --peer-address 192.0.2.2:2 --bind 0.0.0.0"))
}

func TestNoAllowanceMakesAnOpenMachineConfidential(t *testing.T) {
	r := remote{check: &check{Options: Options{Manifest: &image.Manifest{For: image.SNP}}}}
	for want, claims := range map[string]nodeClaims{
		"":                 {Format: attest.FormatSNP},
		"on the platform":  {Format: attest.FormatVirtual},
		"debugging":        {Format: attest.FormatSNP, Debug: true},
		"cloud's firmware": {Format: attest.FormatSNP, FirmwareOnly: true},
	} {
		fixture.FailsOrNoError(t, r.checkClaims(&claims), want)
	}
}

func TestARemoteMachineIsHeldToTheFloor(t *testing.T) {
	const milan, old, recent = "00a00f11", "db18000000000004", "ffff000000000004"
	for _, versions := range [][2]string{{old, ""}, {recent, old}} {
		r := remote{check: &check{}}
		fixture.Decode(t, fixture.Encode(t, map[string]any{"tcb": map[string]string{
			"cpuid": milan, "version": versions[0], "launch_version": versions[1],
		}}), &r.claims)
		fixture.Fails(t, r.checkFloor(t.Context()), "--allow "+milan+":"+old)
		r.Allow = []string{milan + ":" + old}
		fixture.NoError(t, r.checkFloor(t.Context()))
	}
}

func TestAnImageWithoutAMeasurementListsNoCode(t *testing.T) {
	_, err := listedCode(&image.Manifest{For: image.TDX}, true, nil)
	fixture.Fails(t, err, "predicts no measurement")
}

// The machine is 2 s behind and loses 1 s. Every other line is 5 s late.
func TestLateLinesAreNoDrift(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var readings []reading
	for i, second := range []string{"08.000", "13.000", "27.500", "32.500", "47.000", "52.000"} {
		readings = append(readings, parseReadings("machine: x\ntime=2026-01-01T00:00:"+second+"Z level=INFO\n",
			start.Add(time.Duration(i+1)*10*time.Second))...)
	}
	fixture.DeepEqual(t, estimateClock(readings), &Clock{Offset: -3, Drift: -1, Span: 40})
	fixture.Equal(t, estimateClock(readings[:2]), nil)
}

func TestTheRecordHasTheFirstProcessorWithoutItsSerial(t *testing.T) {
	fixture.DeepEqual(t, parseProcessor("model\t: 17\nSerial\t: 12\nmicrocode : 0xa\n\nmodel\t: 1\n"),
		map[string]string{"model": "17", "microcode": "0xa"})
}

func TestAnOutputIsBounded(t *testing.T) {
	var o output
	for range 3 {
		fixture.Returns(o.Write(make([]byte, maxOutputBytes-1)))(t, maxOutputBytes-1)
	}
	fixture.Equal(t, len(o.String()), maxOutputBytes)
}

// What a machine sends is parsed without a panic, and never quoted as a line of the check.
func FuzzWhatAMachineSends(f *testing.F) {
	f.Add([]byte("time=2026-01-01T00:00:00Z x\nEVERYTHING HELD\r\x1b[2J"))
	f.Fuzz(func(t *testing.T, b []byte) {
		for target := range formats {
			_, _ = parseRegisters(target, b)
		}
		var o output
		fixture.Must(o.Write(b))(t)
		estimateClock(o.clockReadings())
		if tail := o.tail(); strings.ContainsAny(strings.ReplaceAll(tail, "\n    ", ""), "\n\r\x1b") {
			t.Errorf("it is quoted as %q", tail)
		}
	})
}
