//go:build integration

package attested

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"concordat/node/attest/snp"
	"concordat/node/client"
	"concordat/node/client/profile"
	"concordat/node/tools/govern/founding"
	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// firmwareEnv has a Milan's stepping, its reported version and that of the launch.
const firmwareEnv = "FIRMWARE_OF_THE_MACHINE"

// startSNP starts the machine that the variables name.
func startSNP() (*simdevice.Machine, error) {
	code, firmware := os.Getenv(measurementEnv), os.Getenv(firmwareEnv)
	if firmware == "" {
		return simdevice.Start(code)
	}
	var stepping byte
	var reported, launch uint64
	if _, err := fmt.Sscanf(firmware, "%d %x %x", &stepping, &reported, &launch); err != nil {
		return nil, err
	}
	tcb := func(v uint64) snp.TCB { return snp.TCB(binary.LittleEndian.AppendUint64(nil, v)) }
	m, err := simdevice.StartWithTCB(code, tcb(reported))
	if err == nil {
		m.Stepping, m.LaunchTCB = stepping, new(tcb(launch))
	}
	return m, err
}

// useFirmware gives the next nodes this machine, and its certificates.
func useFirmware(t *testing.T, attestation map[string]any, firmware string) {
	t.Setenv(firmwareEnv, firmware)
	attestation["snp_endorsements_file"] = fixture.Save(t, "endorsements",
		fixture.Must(startSNP())(t).File())
}

// joinByLoggedVote starts a node that is refused, passes the vote in its log, and waits until it
// has joined. It returns the version of that vote.
func (w *testService) joinByLoggedVote(t *testing.T) string {
	joined := make(chan error, 1)
	go func() {
		n, err := w.Cluster.Join(t.Context())
		if err == nil {
			err = w.WaitPartOfNetwork(t.Context(), n)
		}
		joined <- err
	}()
	const action = "set_snp_minimum_tcb_version_hex"
	vote := w.waitLogJSON(t, action)
	w.Pass(service.Action{Name: action, Args: vote})
	fixture.Check(t, <-joined)
	return fmt.Sprint(vote["tcb_version"])
}

// Servers that reach the floor join, whatever the founder has. One that was launched below it needs
// a vote, and followers tell of it.
func TestUnequalServersJoin(t *testing.T) {
	attestation := onSNP(t)
	useFirmware(t, attestation, "1 df20000000000004 df20000000000004")
	w := fixture.Must(tryStartService(t, 1, attestation, serveLedger))(t)
	for _, firmware := range []string{"", "2 471f000000000004 471f000000000004"} {
		useFirmware(t, attestation, firmware)
		w.Join()
	}
	const flaw = "its firmware has a flaw: AMD-SB-3019"
	copyDir := filepath.Join(t.TempDir(), "copy")
	fixture.Equal(t, w.followerAlerts(t, copyDir, flaw), false)
	useFirmware(t, attestation, "1 df1d000000000004 d51d000000000004")
	fixture.Equal(t, w.joinByLoggedVote(t), "d51d000000000000")
	w.Write(w.Leader(), 1)
	fixture.Equal(t, w.followerAlerts(t, copyDir, flaw), true)
	_, status := service.Run(t, "status", "--url", w.Leader().URL, "--service-cert",
		fixture.Save(t, "service.pem", w.Cert()))
	fixture.Equal(t, strings.Count(status, "lacks the fixes of"), 1, status)
	fixture.Contains(t, status, "AMD-SB-3059")
}

const oldFirmware = "1 db18000000000004 db18000000000004"

// Configurations of earlier releases name no floor.
func TestOldFirmwareWithoutAFloorWarns(t *testing.T) {
	attestation := onSNP(t)
	useFirmware(t, attestation, oldFirmware)
	w := startService(t, 2, attestation)
	fixture.Contains(t, w.allLogs(t), "does not show all of AMD's fixes", "AMD-SB-3020, AMD-SB-3027")
}

func TestAFounderBelowTheFloorNeedsAllow(t *testing.T) {
	attestation := onSNP(t)
	useFirmware(t, attestation, oldFirmware)
	f := newFounder(t, attestation)
	found := f.initService + " --platform SNP --measurement " + measurement("code")["measurement"]
	f.run(found).Exits(0).Prints("at least de1f000000000000 on processor 00a00f11")
	refused := f.launch()
	if refused.WaitEnd() == nil {
		t.Error("the node ended without an error")
	}
	const allow = " --allow 00a00f11:db18000000000004"
	fixture.Contains(t, refused.Log(), "no service begins here", allow)

	unbound := f.launch("snp_minimum_tcb_versions")
	fixture.Fails(t, f.complete(), "below the floor", "the host has removed the key")
	unbound.Stop()

	fixture.Check(t, os.RemoveAll("node"))
	f.run(found + allow).Exits(0).Prints("at least db18000000000000 on processor 00a00f11").
		PrintsStderr("AMD-SB-3020, AMD-SB-3027, AMD-SB-3059")
	f.launch()
	fixture.Check(t, f.complete())
}

// complete checks the service against the invitation as `join` and followers do, and opens it.
func (f *founder) complete() error {
	t := f.t
	folder := fixture.Must(founding.OpenFolder(".", profile.Store(t.TempDir())))(t)
	member := fixture.Must(client.NewMember(fixture.File(t, folder.Profile.MemberCert),
		fixture.File(t, folder.Profile.MemberKey)))(t)
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	identity := fixture.Must(member.Identity(ctx))(t)
	ctx = client.WithReaders(ctx, slices.Values([]*tls.Certificate{identity}))
	verifier := simdevice.New(t, "").Verifiers()
	return folder.Complete(ctx, fixture.Must(folder.ReadInvitation())(t), founding.Actor{
		Member: member, Verifier: verifier, PastVerifier: verifier, Say: func(string) {},
	})
}
