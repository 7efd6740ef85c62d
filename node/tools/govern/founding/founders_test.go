package founding

import (
	"testing"

	"concordat/tests/fixture"
)

func TestAFounderCannotRecordAnotherOperator(t *testing.T) {
	id := Identity{Name: "bob", OperatorCert: "a certificate"}
	data := id.memberData()
	fixture.Equal(t, id.hasMemberData(data), true)
	data["operator_id"] = "another"
	fixture.Equal(t, id.hasMemberData(data), false)
}

func TestACardsFingerprintIsThatOfWhatWasSigned(t *testing.T) {
	id := Identity{Name: "a", MemberCert: "b", RecoveryKey: "c", OperatorCert: "d"}
	fixture.Equal(t, id.Fingerprint(), fingerprint(id))
}
