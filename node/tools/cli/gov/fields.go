package gov

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"concordat/governance/action"
	"concordat/js-apps/bundle"
	"concordat/js-apps/runtime"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/cli/cmdutil"
)

// fieldReader reads what people name for the fields of actions: files, and ids that may be short.
type fieldReader struct {
	app
	ctx     context.Context
	service *cmdutil.ServiceFlags
}

// readFile returns the content of a file, in the form in which proposals have it.
func (r *fieldReader) readFile(f *action.Field, name string) (string, error) {
	var b []byte
	var err error
	switch f.Kind {
	case action.Script:
		b, err = r.ReadText(name)
	case action.KeySet:
		b, err = r.ReadJSON(name)
	case action.Application:
		defer runtime.Restrict(nil)() // it is the member's own app
		var app *bundle.Bundle
		if app, err = r.ReadApp(r.ctx, name); err == nil {
			b, err = app.JSON()
		}
	default:
		return r.readPublicPEM(f, name)
	}
	return string(b), err
}

// readPublicPEM returns the part of a file that goes into a proposal: only the certificates or the
// public key. A private key beside them would be on the ledger for ever.
func (r *fieldReader) readPublicPEM(f *action.Field, name string) (string, error) {
	b, err := r.ReadInput(name)
	if err != nil {
		return "", err
	}
	if f.Kind != action.Key {
		b, err = r.service.Credentials.ParseCert(name, b)
		return string(b), err
	}
	if b, err = r.service.Credentials.ParsePublicKey(name, b); err != nil {
		return "", err
	}
	if _, err = keys.ParseRecipientPEM(b); err != nil {
		return "", fmt.Errorf("%s: %w", name, err)
	}
	return string(b), nil
}

// resolveID returns a whole id. Members, users and operators may also be named by their
// certificate.
func (r *fieldReader) resolveID(f *action.Field, input string) (string, error) {
	id, isWhole := parseID(input)
	switch {
	case !isWhole:
		return r.expandShortID(f.Of, id)
	case len(id) == idDigits:
		return id, nil
	case f.Of != "node":
		cert, err := r.service.Credentials.ReadCert(input)
		if err == nil {
			return client.MemberIDOf(cert)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	return "", cmdutil.Usagef("%q is no id: `concordat gov members`, `users` and `nodes` list them",
		input)
}

// expandShortID completes a short id from the service's list.
func (r *fieldReader) expandShortID(what, start string) (string, error) {
	if what == "operator" {
		return "", cmdutil.Usagef("%s… is only the beginning of an id", start)
	}
	candidates, err := r.fetchCandidates(what)
	if err != nil {
		return "", err
	}
	return matchIDPrefix(what, start, collectIDs(candidates, func(p idCandidate) string {
		return p.id
	}))
}

// idCandidate is a member, user, node or proposal in a list to choose from.
type idCandidate struct{ id, description string }

// fetchCandidates fetches the service's members, users or nodes.
func (r *fieldReader) fetchCandidates(what string) ([]idCandidate, error) {
	service, err := r.service.Connect()
	if err != nil {
		return nil, err
	}
	switch what {
	case "member":
		list, err := service.Members(r.ctx)
		return mapSlice(list, func(m client.MemberInfo) idCandidate {
			return idCandidate{m.ID, strings.TrimSpace(client.NameIn(m.Cert) + " " + m.Status)}
		}), err
	case "user":
		list, err := service.Users(r.ctx)
		return mapSlice(list, func(u client.UserInfo) idCandidate {
				return idCandidate{u.ID, client.NameIn(u.Cert)}
			}),
			err
	}
	list, err := service.Machines(r.ctx)
	if err != nil {
		return nil, err
	}
	return r.appendVacantSeats(service, mapSlice(list, func(n client.NodeInfo) idCandidate {
		return idCandidate{n.ID, n.Status}
	})), nil
}

// appendVacantSeats adds the seats that remove_node takes too. One may have the id of a retired
// node.
func (r *fieldReader) appendVacantSeats(service *client.Client, nodes []idCandidate) []idCandidate {
	var vacant struct{ Seats []struct{ ID string } }
	_ = service.GetJSON(r.ctx, "/node/network/vacant_seats", &vacant) // CCF's services have none
	for _, seat := range vacant.Seats {
		if !slices.ContainsFunc(nodes, func(n idCandidate) bool { return n.id == seat.ID }) {
			nodes = append(nodes, idCandidate{seat.ID, "vacant seat"})
		}
	}
	return nodes
}

func mapSlice[T, U any](list []T, f func(T) U) []U {
	out := make([]U, len(list))
	for i, v := range list {
		out[i] = f(v)
	}
	return out
}

// resolvePeriod turns a period from now, such as 30d or 12h, into a time. Other words stay. So a
// proposal has a date, which is the same for all who vote.
func resolvePeriod(word string, now time.Time) string {
	if number, isDays := strings.CutSuffix(word, "d"); isDays {
		if days, err := strconv.ParseUint(number, 10, 16); err == nil {
			return now.UTC().AddDate(0, 0, int(days)).Format(time.RFC3339)
		}
	}
	if period, err := time.ParseDuration(word); err == nil && period > 0 {
		return now.UTC().Add(period).Format(time.RFC3339)
	}
	return word
}
