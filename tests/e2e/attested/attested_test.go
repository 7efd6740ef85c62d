//go:build integration

// Package attested runs services whose nodes are in simulated SEV-SNP and TDX machines (package
// device). It tests which nodes may join, and how members change the code of a running service. The
// processes are this test's own executable, and only that accepts such machines.
package attested

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"concordat/node/attest/dcap"
	"concordat/node/attest/pin"
	"concordat/node/client"
	"concordat/node/host/run"
	"concordat/node/tools/cli"
	"concordat/tests/fixture"
	"concordat/tests/service"
	"concordat/tests/simdevice"
)

// Variables that name the machine of the nodes that this process starts.
const (
	measurementEnv = "CODE_OF_THE_MACHINE" // on SEV-SNP: what was measured
	tdxHostEnv     = "HOST_OF_THE_MACHINE" // on TDX: the version of the module, and the host's address
	// for a service on both: the address of the host of its TDX machines
	otherHostEnv = "HOST_OF_THE_OTHERS"
	swapEnv      = "SWAP_OF_THE_MACHINE"   // the device that it swaps to, "" for none
	vendorEnv    = "VENDOR_OF_THE_MACHINE" // on SEV-SNP: the name in its SMBIOS tables
	imageEnv     = "IMAGE_OF_THE_MACHINE"  // on Azure: what its firmware measured
	idKeyEnv     = "ID_KEY_OF_THE_MACHINE" // on Azure: who signed the paravisor, "" for Microsoft
	// if set, the program is concordat-node
	nodeOnlyEnv = "PROGRAM_OF_THE_MACHINE"
)

// tracePrefix begins the lines in a node's log that tell each use of its machine.
const tracePrefix = "machine: "

func TestMain(m *testing.M) { service.Main(m, runOnMachine) }

// runOnMachine runs a node on the machine that the variables name.
func runOnMachine() {
	var machine *simdevice.Machine
	var onAzure *simdevice.Azure
	var err error
	if image := os.Getenv(imageEnv); image != "" {
		if onAzure, err = simdevice.StartAzure(image); err == nil {
			machine = onAzure.Machine
			copy(machine.IDKeyDigest[:], os.Getenv(idKeyEnv))
		}
	} else if on := os.Getenv(tdxHostEnv); on != "" {
		var module int
		var address string
		if _, err = fmt.Sscan(on, &module, &address); err == nil {
			machine, err = simdevice.StartTDX(address, module)
		}
	} else {
		machine, err = startSNP()
	}
	if err != nil {
		panic(err)
	}
	machine.Trace = func(use string) { fmt.Fprintln(os.Stderr, tracePrefix+use) }
	machine.Vendor = os.Getenv(vendorEnv)
	devices := machine.Devices()
	if onAzure != nil {
		devices = onAzure.Devices()
	}
	verifiers := maps.Clone(machine.Verifiers())
	if address := os.Getenv(otherHostEnv); address != "" {
		others, err := simdevice.StartTDX(address, simdevice.NewModule)
		if err != nil {
			panic(err)
		}
		snp, err := simdevice.Start("")
		if err != nil {
			panic(err)
		}
		maps.Copy(verifiers, others.Verifiers())
		maps.Copy(verifiers, snp.Verifiers())
	}
	kernel := fstest.MapFS{"proc/swaps": {Data: []byte("Filename\n" + os.Getenv(swapEnv))}}
	if os.Getenv(nodeOnlyEnv) != "" {
		p := run.Process{
			Name: "concordat-node", Stdout: os.Stdout, Stderr: os.Stderr, Getenv: os.Getenv,
			Devices: devices, Kernel: kernel, Verifiers: verifiers,
		}
		os.Exit(p.Main(os.Args[1:]))
	}
	p := cli.Program{
		Name: "concordat", Devices: devices, Kernel: kernel, Verifiers: verifiers,
	}
	os.Exit(p.Main(os.Args[1:], service.Stdio(), os.Getenv))
}

type testService struct {
	*service.Service
	dir string // the workspace
}

// startService starts a service whose nodes have these settings for attestation.
func startService(t *testing.T, nodes int, attestation map[string]any) *testService {
	t.Helper()
	return fixture.Must(tryStartService(t, nodes, attestation))(t)
}

// tryStartService does the same as start, for a service that may fail to start.
func tryStartService(t *testing.T, nodes int, attestation map[string]any,
	changes ...func(config map[string]any)) (*testService, error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "workspace")
	s, err := service.TryStart(t, service.Options{
		Dir: dir, App: service.Register, Nodes: nodes, Adjust: func(node int, c map[string]any) {
			c["attestation"] = attestation
			moveFilesIn(t, filepath.Join(dir, "sandbox_"+strconv.Itoa(node)), c)
			for _, change := range changes {
				change(c)
			}
		},
	})
	return &testService{s, dir}, err
}

// moveFilesIn gives a node copies of the files that the sandbox keeps beside the nodes' folders,
// where only virtual nodes may read. The others get the founder's certificate through a link.
func moveFilesIn(t *testing.T, dir string, config map[string]any) {
	copyIn := func(name string) string {
		text, err := os.ReadFile(filepath.Join(dir, name))
		fixture.NoError(t, errors.Join(err,
			os.WriteFile(filepath.Join(dir, filepath.Base(name)), text, 0o644)))
		return filepath.Base(name)
	}
	command := service.ConfigObject(config, "command")
	cert := command["service_certificate_file"].(string)
	if command["type"] != "Start" {
		command["service_certificate_file"] = copyIn(cert)
		return
	}
	command["service_certificate_file"] = filepath.Base(cert)
	fixture.NoError(t, os.Symlink(filepath.Join(dir, filepath.Base(cert)),
		filepath.Join(dir, cert)))
	start := service.ConfigObject(command, "start")
	constitution := start["constitution_files"].([]string)
	for i, name := range constitution {
		constitution[i] = copyIn(name)
	}
	for _, member := range start["members"].([]any) {
		for key, name := range member.(map[string]any) {
			member.(map[string]any)[key] = copyIn(name.(string))
		}
	}
}

// allLogs returns the logs of all nodes, whether the service started or not.
func (w *testService) allLogs(t *testing.T) (text string) {
	t.Helper()
	for _, path := range fixture.Find(t, w.dir, "*", "node.log") {
		text += string(fixture.File(t, path))
	}
	return text
}

// writeUntilDone writes until ctx ends, one value after the other. Until a node says that a value
// is committed, it is sent again, to any node that runs.
func (w *testService) writeUntilDone(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		for at := 0; ctx.Err() == nil; at++ {
			nodes := w.Nodes()
			if _, err := w.TryPut(ctx, nodes[at%len(nodes)], fmt.Sprintf("k%d", i),
				fmt.Sprintf("value %d", i)); err == nil {
				break
			}
		}
	}
}

// expectJoinRefused starts a node whose code members do not trust, and checks that it cannot join.
func (w *testService) expectJoinRefused(t *testing.T, measured string) {
	t.Helper()
	t.Setenv(measurementEnv, measured)
	w.expectRefusal(t, "Quote does not contain known enclave measurement")
}

func measurement(measured string) map[string]string {
	var m [48]byte
	copy(m[:], measured)
	return map[string]string{"measurement": hex.EncodeToString(m[:])}
}

// The host can read the machine's disk.
func TestAMachineThatSwapsIsRefused(t *testing.T) {
	t.Setenv(measurementEnv, "code")
	t.Setenv(swapEnv, "/dev/vdb partition 1048572 0 -2")
	w, err := tryStartService(t, 1, map[string]any{"platform": "SNP"})
	if err == nil {
		t.Fatal("a service began on it")
	}
	if log := w.allLogs(t); !strings.Contains(log, "swaps to /dev/vdb") ||
		!strings.Contains(log, "remove swap from the machine's image") {
		t.Errorf("the log does not say what to do:\n%s", log)
	}
}

// New code is refused, accepted by vote, and takes over node by node. Then members remove the old
// code. No value that a client knows to be committed is lost.
func TestCodeIsReplacedUnderLoad(t *testing.T) {
	t.Setenv(measurementEnv, "code 1")
	endorsements := fixture.Save(t, "endorsements", simdevice.New(t, "").File())
	w := startService(t, 3, map[string]any{
		"platform": "SNP", "snp_endorsements_file": endorsements,
	})
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	var writer sync.WaitGroup
	writer.Go(func() { w.writeUntilDone(writing) })

	w.expectJoinRefused(t, "code 2")
	w.Pass(service.Action{Name: "add_snp_measurement", Args: measurement("code 2")})
	old := w.Nodes()
	for _, n := range old {
		t.Setenv(measurementEnv, "code 2")
		w.Replace(n)
		w.Kill(n)
	}
	w.Pass(service.Action{Name: "remove_snp_measurement", Args: measurement("code 1")})
	w.expectJoinRefused(t, "code 1")

	stop()
	writer.Wait()
	if n := w.ReadAll(); n < 10 {
		t.Errorf("only %d values were written meanwhile", n)
	}
	w.verifyAsClient(len(old))
}

// verifyAsClient verifies the nodes as a client does, and accepts only code 2.
func (w *testService) verifyAsClient(nodes int) {
	w.Helper()
	v := simdevice.New(w, "").Verifiers()
	p := &pin.Pin{Service: string(w.Cert())}
	c := fixture.Must(client.New(client.Options{URL: w.Nodes()[0].URL, ServiceCert: w.Cert(),
		Demand: func(e *client.Evidence) error {
			claims, err := pin.Verify(v, e)
			if err == nil {
				err = p.Add(claims)
			}
			return err
		}}))(w)
	defer c.Close()
	list := fixture.Must(c.Nodes(w.Context()))(w)
	if len(list) != nodes || len(p.Code) != 1 ||
		p.Code[0].Measurement != measurement("code 2")["measurement"] {
		w.Errorf("%d nodes, pinned %+v", len(list), p.Code)
	}
	for _, e := range list {
		fixture.Check(w, p.Allows(fixture.Must(pin.Verify(v, e))(w)))
	}
}

// waitLogJSON waits until a log has these words, and returns the JSON after them.
func (w *testService) waitLogJSON(t *testing.T, words string) (args map[string]any) {
	t.Helper()
	object := regexp.MustCompile(regexp.QuoteMeta(words) + ` (\{.*?\})`)
	service.Wait(t, words, func() bool {
		found := object.FindStringSubmatch(strings.ReplaceAll(w.allLogs(t), `\"`, `"`))
		if found != nil {
			fixture.Decode(t, []byte(found[1]), &args)
		}
		return found != nil
	})
	return args
}

// A node on a machine that Intel calls OutOfDate may not join, and says what members would have to
// vote. It keeps asking, and joins once they did.
func TestMembersAcceptAFlawedPlatform(t *testing.T) {
	h := simdevice.NewHost(t)
	t.Setenv(tdxHostEnv, fmt.Sprint(simdevice.NewModule, " ", h.URL))
	w := startService(t, 1, map[string]any{"platform": "TDX", "pccs_url": h.URL})

	t.Setenv(tdxHostEnv, fmt.Sprint(simdevice.OldModule, " ", h.URL))
	joined := make(chan error, 1)
	go func() {
		n, err := w.Cluster.Join(t.Context())
		if err == nil {
			err = w.WaitPartOfNetwork(t.Context(), n)
		}
		joined <- err
	}()
	vote := w.waitLogJSON(t,
		"The platform is OutOfDate, not UpToDate: members have to accept that first, with set_intel_tcb_status")
	select {
	case err := <-joined:
		t.Fatalf("before the vote the node was let in, or ended: %v", err)
	case <-time.After(time.Second): // it asks several times
	}
	w.Pass(service.Action{Name: "set_intel_tcb_status", Args: vote})
	fixture.Check(t, <-joined)
}

// TestAServiceBeginsOnAFlawedPlatform: it does so only if its operator accepts the flaws, which the
// node names.
func TestAServiceBeginsOnAFlawedPlatform(t *testing.T) {
	h := simdevice.NewHost(t)
	t.Setenv(tdxHostEnv, fmt.Sprint(simdevice.OldModule, " ", h.URL))
	config := map[string]any{"platform": "TDX", "pccs_url": h.URL}
	w, err := tryStartService(t, 1, config)
	if err == nil {
		t.Fatal("a service began on a platform that nobody accepted")
	}
	config["intel_tcb_statuses"] = w.waitLogJSON(t,
		"attestation.intel_tcb_statuses accepts that, with")
	startService(t, 1, config)
}

// A TDX machine joins a service that an SEV-SNP machine founded, and then another SEV-SNP machine
// joins.
func TestAServiceOnTwoPlatforms(t *testing.T) {
	h := simdevice.NewHost(t)
	t.Setenv(otherHostEnv, h.URL)
	t.Setenv(measurementEnv, "code")
	endorsements := fixture.Save(t, "endorsements", simdevice.New(t, "").File())
	w := startService(t, 1, map[string]any{
		"snp_endorsements_file": endorsements, "pccs_url": h.URL,
	})
	machine := fixture.Must(simdevice.StartTDX(h.URL, simdevice.NewModule))(t)
	q := fixture.Must(dcap.ParseQuote(fixture.Must(machine.Report([64]byte{}))(t)))(t)
	w.Pass(service.Action{Name: "add_node_code", Args: service.Args{"code_id": dcap.Measure(q.TD)}})
	for i, on := range []map[string]string{{
		measurementEnv: "", tdxHostEnv: strconv.Itoa(simdevice.NewModule) + " " + h.URL,
	}, {measurementEnv: "code", tdxHostEnv: ""}} {
		for name, value := range on {
			t.Setenv(name, value)
		}
		n := w.Join()
		service.RetryUntil(t, "the new node writes", func() error { // there may be an election
			_, err := w.TryPut(t.Context(), n, "k"+strconv.Itoa(i), "value")
			return err
		})
	}
}
