package benchapp

import (
	"strings"

	"concordat/node/serve/http/frontend"
)

// sealedMap has the same values as Map, each sealed for the subject that its key there names.
const sealedMap = "bench.sealed"

// putSealed does what app.ErasableMap.Put does.
func putSealed(c *frontend.Context, subject string, value []byte) error {
	id, err := c.Erasure().SubjectID(subject)
	if err != nil {
		return err
	}
	sealed, err := c.Erasure().Seal(id, value)
	if err == nil {
		c.Tx().Map(sealedMap).Put(id[:], sealed)
	}
	return err
}

func writeSealed(c *frontend.Context) error {
	if err := putSealed(c, c.Param("id"), c.Req.Body); err != nil {
		return err
	}
	return c.Raw(200, "application/json", []byte("true"))
}

func readSealed(c *frontend.Context) error {
	id, err := c.Erasure().SubjectID(c.Param("id"))
	if err != nil {
		return err
	}
	sealed, _ := c.Tx().Map(sealedMap).Get(id[:])
	value, ok, err := c.Erasure().Open(sealed)
	if !ok {
		return frontend.Errorf(404, frontend.CodeResourceNotFound, "no such record: %v", err)
	}
	return c.Raw(200, "application/octet-stream", value)
}

// addSubjects gives a key to each subject that the body names.
func addSubjects(c *frontend.Context) error {
	for subject := range strings.FieldsSeq(string(c.Req.Body)) {
		id, err := c.Erasure().SubjectID(subject)
		if err == nil {
			_, err = c.Erasure().Seal(id, nil)
		}
		if err != nil {
			return err
		}
	}
	return c.Raw(200, "application/json", []byte("true"))
}

// eraseSubjects erases each subject that the body names, and fails if one has no key.
func eraseSubjects(c *frontend.Context) error {
	for subject := range strings.FieldsSeq(string(c.Req.Body)) {
		id, err := c.Erasure().SubjectID(subject)
		if err != nil {
			return err
		}
		if hadKey, err := c.Erasure().Erase(id); !hadKey {
			return frontend.Errorf(404, frontend.CodeResourceNotFound, "no such subject: %v", err)
		}
	}
	return c.Raw(200, "application/json", []byte("true"))
}
