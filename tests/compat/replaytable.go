package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"concordat/tests/compat/play"
	"concordat/tests/compat/table"
)

// regenerateTable makes the table from the recordings.
func regenerateTable() error {
	t, err := table.FromRecordings(filepath.Join(sharedDir, "fixtures"))
	if err != nil {
		return err
	}
	var b bytes.Buffer
	if err := t.Write(&b); err != nil {
		return err
	}
	return os.WriteFile(table.File, b.Bytes(), 0o644)
}

// replayTable compares a node with the table, without the recordings.
func replayTable(work string) (groupCounts, []responseDiff, error) {
	t, err := table.Read()
	if err != nil {
		return nil, nil, err
	}
	got, diffs := groupCounts{}, []responseDiff{}
	for _, s := range t.Scenarios {
		list, err := play.Scenario(context.Background(), "bin/concordat", work, s)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", s.Name, err)
		}
		for _, v := range list {
			group := v.ID[:strings.IndexAny(v.ID, "./")]
			n := got[group]
			n.Total++
			if v.Differs == "" {
				n.Match++
			} else {
				diffs = append(diffs, responseDiff{v.ID, v.Request + " (" + v.Differs + ")"})
			}
			got[group] = n
		}
	}
	left := 0
	for _, why := range slices.Sorted(maps.Keys(t.Excluded)) {
		left += t.Excluded[why]
	}
	fmt.Printf("%-12s %d answers are not in it, and need the recordings\n", "table", left)
	return got, diffs, nil
}
