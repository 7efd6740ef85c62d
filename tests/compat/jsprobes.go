package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/governance/constitution"
	"concordat/node/tools/develop/sandbox"
	"concordat/tests/compat/play"
	"concordat/tests/compat/table"
)

// startTimeout bounds the time until a new service serves.
const startTimeout = time.Minute

// probeDiff is one difference of a response.
type probeDiff struct {
	What          string
	Expected, Got any
}

func (d probeDiff) isAddedHeader() bool { return table.IsAddedHeader(d.What) }

func (d probeDiff) isIntended() bool {
	return differsByAddedMember(d.Expected, d.Got) || isAnnouncedClose(d.What, d.Expected, d.Got) ||
		isOmittedContentLength(d.What, d.Expected, d.Got)
}

// replayJSProbes starts a new service with one member and replays the JavaScript recordings.
func replayJSProbes(work string) (groupCounts, []responseDiff, error) {
	dir := filepath.Join(work, "jsprobes")
	box, err := startSandbox(dir)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = box.Stop() }()

	common := filepath.Join(dir, "sandbox_common")
	out := filepath.Join(work, "jsprobes.json")
	cmd := exec.Command(findPython(), filepath.Join(sharedDir, "tools", "jsprobes.py"),
		filepath.Join(sharedDir, "fixtures", "js-probes"), "--url", box.URL,
		"--service-cert", filepath.Join(common, "service_cert.pem"),
		"--member-cert", filepath.Join(common, "member0_cert.pem"),
		"--member-key", filepath.Join(common, "member0_privk.pem"), "--json", out)
	cmd.Stderr = os.Stderr
	if err := ignoreMismatchExit(cmd.Run()); err != nil {
		return nil, nil, err
	}
	var result struct {
		Probes map[string]struct{ Pass, Total int }
		// Differences of one call: where it differs, the expected value, the actual one.
		Differences []struct {
			ID      string
			Differs []probeDiff
		}
	}
	if err := readJSON(out, &result); err != nil {
		return nil, nil, err
	}
	got := groupCounts{}
	for p, s := range result.Probes {
		got[p] = matchCount{s.Pass, s.Total}
	}
	var diffs []responseDiff
	for _, d := range result.Differences {
		compared := len(d.Differs) > 0
		d.Differs = slices.DeleteFunc(d.Differs, probeDiff.isAddedHeader)
		if compared && len(d.Differs) == 0 || len(d.Differs) == 1 && d.Differs[0].isIntended() {
			probe, _, _ := strings.Cut(d.ID, "/")
			got[probe] = got[probe].withMatch()
			continue
		}
		text := ""
		if len(d.Differs) > 0 {
			first := d.Differs[0]
			text = fmt.Sprintf("(%s: expected %.160s, got %.160s)", first.What,
				fmt.Sprint(first.Expected), fmt.Sprint(first.Got))
		}
		diffs = append(diffs, responseDiff{d.ID, text})
	}
	return got, diffs, nil
}

// differsByAddedMember reports a proposal without ballots that differs by table.AddedMember. The
// replaying program gives only the beginning of each body, so the rest is not compared.
func differsByAddedMember(expected, got any) bool {
	before, after, found := strings.Cut(fmt.Sprint(got), `"`+table.AddedMember+`":[],`)
	return found && strings.HasPrefix(fmt.Sprint(expected), before+strings.TrimSuffix(after, "…"))
}

// startSandbox starts a service without an app, under a constitution that accepts every proposal.
func startSandbox(dir string) (*sandbox.Sandbox, error) {
	var texts []string
	for _, f := range append(constitution.Files(), constitution.Virtual()) {
		if f.Name == "resolve.js" {
			f.Text = play.AcceptAll
		}
		texts = append(texts, f.Text)
	}
	binary, err := filepath.Abs("bin/concordat")
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	return sandbox.Start(ctx, sandbox.Options{
		Workspace: dir, Members: 1, Constitution: texts, SignatureDelay: "100ms", Binary: binary,
		Progress: func(string, ...any) {},
	})
}
