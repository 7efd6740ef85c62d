package ledgerapp

import (
	"slices"

	"concordat/node/app"
)

var (
	// users is public, so that auditors see who could read and write.
	users = app.NewMap("public:ledger.users", app.String, app.JSONOf[user]())
	// votedUsers is the service's own table.
	votedUsers = app.NewMap("public:ccf.gov.users.certs", app.String, app.String)
)

type user struct {
	Roles []string `json:"roles"`
	// Issuer is the one whose oid got the roles. Another issuer may give the same oid to anybody.
	Issuer string `json:"issuer,omitempty"`
}

func (u user) highestRole() (highest role) {
	for _, name := range u.Roles {
		highest = max(highest, parseRole(name))
	}
	return highest
}

// userForm is one of the two forms in which versions of the API show the same users.
type userForm int

const (
	oneRole      userForm = iota // a patch replaces the role
	severalRoles                 // a patch adds roles
)

type userView struct {
	ID     string   `json:"userId"`
	Role   string   `json:"assignedRole,omitempty"`
	Roles  []string `json:"assignedRoles,omitempty"`
	Issuer string   `json:"issuer,omitempty"`
}

func (f userForm) view(id string, u user) userView {
	if f == oneRole {
		return userView{ID: id, Role: roleNames[u.highestRole()], Issuer: u.Issuer}
	}
	return userView{ID: id, Roles: u.Roles, Issuer: u.Issuer}
}

type usersPage struct {
	Users []userView `json:"ledgerUsers"`
	Next  string     `json:"nextLink,omitempty"`
}

func (f userForm) list(c *app.Ctx, in pageRequest) (usersPage, error) {
	rows, next, err := readPage(c, users, in)
	page := usersPage{make([]userView, len(rows)), next}
	for i, row := range rows {
		page.Users[i] = f.view(row.Key, row.Value)
	}
	return page, err
}

type userRequest struct {
	ID string `path:"userId"`
}

// readUser returns the id in its one spelling, and the user, who has no roles if there is none.
func readUser(c *app.Ctx, text string) (id string, u user, err error) {
	id, ok := parseUserID(text)
	if !ok {
		return "", u, invalidInput("userId must be %s.", userIDForms)
	}
	u, _, err = users.Get(c, roleKey(c, id))
	return id, u, err
}

func (f userForm) get(c *app.Ctx, in userRequest) (userView, error) {
	id, u, err := readUser(c, in.ID)
	if err == nil && len(u.Roles) == 0 {
		err = notFound("No administrator has given a role to %s.", id)
	}
	return f.view(id, u), err
}

type patchRequest struct {
	ID    string   `path:"userId" json:"-"`
	Role  string   `json:"assignedRole,omitempty"`
	Roles []string `json:"assignedRoles,omitempty"`
}

// patch answers with the roles of the request, not with all that the user has.
func (f userForm) patch(c *app.Ctx, in patchRequest) (out userView, err error) {
	id, old, err := readUser(c, in.ID)
	if err != nil {
		return out, err
	}
	given := user{in.Roles, settingsOf(c).issuerOf(id)}
	if f == oneRole {
		given.Roles = []string{in.Role}
	}
	isUnknown := func(name string) bool { return parseRole(name) == noRole }
	if len(given.Roles) == 0 || slices.ContainsFunc(given.Roles, isUnknown) {
		return out, invalidInput("Give assignedRole at /users, or assignedRoles at /ledgerUsers: Reader, Contributor or Administrator.")
	}
	if isObjectID(id) && given.Issuer == "" {
		return out, invalidInput("This ledger takes no tokens: members must set its issuer first.")
	}
	if err := checkNotVoted(c, id); err != nil {
		return out, err
	}
	if f == oneRole || old.Issuer != given.Issuer {
		old.Roles = nil
	}
	given.Roles = sortedSet(given.Roles)
	all := user{sortedSet(append(old.Roles, given.Roles...)), given.Issuer}
	return f.view(id, given), users.Put(c, roleKey(c, id), all)
}

func sortedSet(names []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func deleteUser(c *app.Ctx, in userRequest) (out app.None, err error) {
	id, u, err := readUser(c, in.ID)
	if err == nil {
		err = checkNotVoted(c, id)
	}
	if err != nil || len(u.Roles) == 0 {
		return out, err
	}
	return out, users.Delete(c, roleKey(c, id))
}

// checkNotVoted refuses to change an administrator whom members named: it would have no effect.
func checkNotVoted(c *app.Ctx, id string) (err error) {
	voted := isNamedAdministrator(c, id)
	if settingsOf(c).administrators == nil {
		voted, err = votedUsers.Has(c, currentCertID(c, id))
	}
	if voted {
		return invalidInput("Members made %s an administrator: only their vote changes that.", id)
	}
	return err
}
