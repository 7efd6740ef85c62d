package gov

import (
	"context"
	"fmt"
	"strings"

	"concordat/governance/action"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// idDigits is the length of ids: SHA-256 in hexadecimal digits.
const idDigits = 64

// parseID reads an id as people write it: in upper case, with colons, or cut short as the commands
// print it. isWhole is false for a short one. A text that is no id stays unchanged, and the service
// reports it.
func parseID(input string) (id string, isWhole bool) {
	id = action.PlainID(strings.TrimSuffix(strings.TrimSuffix(strings.TrimSpace(input),
		"…"), "..."))
	if id == "" || strings.Trim(id, "0123456789abcdef") != "" || len(id) > idDigits {
		return input, true
	}
	return id, len(id) == idDigits
}

// matchIDPrefix returns the only id that begins with start.
func matchIDPrefix(what, start string, all []string) (string, error) {
	var found []string
	for _, id := range all {
		if strings.HasPrefix(id, start) {
			found = append(found, id)
		}
	}
	switch len(found) {
	case 0:
		return "", fmt.Errorf("the service has no %s whose id begins with %s", what, start)
	case 1:
		return found[0], nil
	}
	return "", cmdutil.AmbiguousID(what, start, found)
}

// resolveProposalID completes the id of a proposal. It contacts the service only if the id is
// short.
func resolveProposalID(ctx context.Context, f *cmdutil.ServiceFlags, input string) (string, error) {
	id, isWhole := parseID(input)
	if isWhole {
		return id, nil
	}
	service, err := f.Connect()
	if err != nil {
		return "", err
	}
	list, err := service.Proposals(ctx)
	if err != nil {
		return "", err
	}
	return matchIDPrefix("proposal", id, collectIDs(list, func(p client.Proposal) string {
		return p.ID
	}))
}

func collectIDs[T any](list []T, id func(T) string) []string {
	ids := make([]string, len(list))
	for i, v := range list {
		ids[i] = id(v)
	}
	return ids
}
