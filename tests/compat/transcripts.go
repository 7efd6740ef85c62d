package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"concordat/tests/compat/table"
)

// constitutionFiles returns the files of the default one, in the order of the recordings.
func constitutionFiles() []string {
	var files []string
	for _, n := range []string{
		"validate.js", "apply.js", "resolve.js", "actions.js", "virtual.js",
	} {
		files = append(files, filepath.Join("governance", "constitution", "js", n))
	}
	return files
}

// replayTranscripts replays the HTTP recordings. The replaying program starts the node itself.
func replayTranscripts(work string) (groupCounts, []responseDiff, error) {
	out := filepath.Join(work, "transcripts.json")
	args := []string{
		filepath.Join(sharedDir, "tools", "transcripts.py"),
		filepath.Join(sharedDir, "fixtures", "http-transcripts"), "-",
		"--binary", "bin/concordat", "--workspace", filepath.Join(work, "transcripts"),
		"--logging-app", "js-apps/logging", "--json", out, "--constitution",
	}
	cmd := exec.Command(findPython(), append(args, constitutionFiles()...)...)
	cmd.Stderr = os.Stderr
	// the machine's configuration may restrict TLS groups
	cmd.Env = append(os.Environ(), "OPENSSL_CONF=/dev/null")
	if err := ignoreMismatchExit(cmd.Run()); err != nil {
		return nil, nil, err
	}
	var result struct {
		Groups      map[string]struct{ Main [2]int }
		Differences []struct {
			ID          string
			Request     string
			Differences []fieldMismatch
		}
	}
	if err := readJSON(out, &result); err != nil {
		return nil, nil, err
	}
	got := groupCounts{}
	for g, s := range result.Groups {
		got[g] = matchCount{s.Main[0], s.Main[1]}
	}
	var diffs []responseDiff
	for _, d := range result.Differences {
		d.Differences = slices.DeleteFunc(d.Differences, fieldMismatch.isIgnored)
		if len(d.Differences) == 0 || isLateReadiness(d.ID, d.Differences) {
			group, _, _ := strings.Cut(d.ID, ".")
			got[group] = got[group].withMatch()
			continue
		}
		first := d.Differences[0]
		text := fmt.Sprintf("%s (%s: expected %.160s, got %.160s)", d.Request, first.Where,
			fmt.Sprint(first.Expected), fmt.Sprint(first.Got))
		diffs = append(diffs, responseDiff{d.ID, text})
	}
	return got, diffs, nil
}

// fieldMismatch is one place where a response differs from the recorded one.
type fieldMismatch struct {
	Where         string
	Expected, Got any
}

// isIgnored reports a difference that does not count: see isOmittedContentLength,
// isAnnouncedClose and table.AddedMember.
func (m fieldMismatch) isIgnored() bool {
	if strings.HasPrefix(m.Where, "body-keys:") {
		got := strings.Replace(fmt.Sprint(m.Got), " "+table.AddedMember, "", 1)
		return got == fmt.Sprint(m.Expected)
	}
	return strings.HasSuffix(m.Where, "/"+table.AddedMember) || table.IsAddedHeader(m.Where) ||
		isOmittedContentLength(m.Where, m.Expected, m.Got) ||
		isAnnouncedClose(m.Where, m.Expected, m.Got)
}

// isLateReadiness reports the one answer that depends on the replay's speed. The replay kills the
// primary, sleeps for 16 seconds, and asks whether the last node is ready. CCF always is. With the
// recorded timeouts, this node may rightly stop being ready as soon as half a second later.
func isLateReadiness(id string, mismatches []fieldMismatch) bool {
	return id == "18-no-primary.get/node/ready/app" &&
		slices.ContainsFunc(mismatches, func(m fieldMismatch) bool {
			return m.Where == "status" && fmt.Sprint(m.Got) == "503"
		})
}

// ignoreMismatchExit accepts the exit code for "some responses differ".
func ignoreMismatchExit(err error) error {
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == 1 {
		return nil
	}
	return err
}

func readJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}
