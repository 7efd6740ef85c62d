package apptest_test

import (
	"fmt"
	"testing"
	"testing/fstest"

	"concordat/js-apps/api"
	"concordat/js-apps/apptest"
	"concordat/tests/fixture"
)

// newIndexedApp deploys a module whose function f serves GET /f, with indexed_maps.
func newIndexedApp(t *testing.T, module string) *apptest.App {
	return apptest.New(t, fstest.MapFS{
		"app.json": {Data: []byte(`{"endpoints": {"/f": {"get": {
			"js_module": "m.js", "js_function": "f", "mode": "readonly", "authn_policies": [],
			"forwarding_required": "never", "indexed_maps": ["m"]
		}}}}`)},
		"src/m.js": {Data: []byte(module)},
	})
}

var getF = apptest.Request{Method: "GET", Target: "/f"}

func TestAModuleThatNamesTheIndexLoadsWithOne(t *testing.T) {
	app := newIndexedApp(t, `const {getSeqnos} = concordat.index;
		export const f = () => ({statusCode: 201})`)
	app.Index = api.Offline{}
	fixture.Equal(t, app.Do(getF).Status, 201)
}

func TestAnAppThatTestsForTheIndexRunsWithoutOne(t *testing.T) {
	app := newIndexedApp(t, `export function f() {
		const index = globalThis.concordat?.index;
		return {body: index ? index.getSeqnos("m", ccf.strToBuf("k"), 1, 2).seqnos : [1, 2]};
	}`)
	fixture.Equal(t, app.Do(getF).Text(), "[1,2]")
}

// refusingVerifier refuses all evidence, and says what it was given.
type refusingVerifier struct{}

func (refusingVerifier) VerifySNP(evidence, endorsements, _ []byte,
	_ *string) (*api.SNPResult, error) {
	return nil, fmt.Errorf("%d bytes, endorsed by %s", len(evidence), endorsements)
}

func TestAttestationsGoToTheVerifierOfTheTest(t *testing.T) {
	app := newIndexedApp(t, `export function f() {
		try {
			snp_attestation.verifySnpAttestation(new ArrayBuffer(1184), ccf.strToBuf("nobody"));
		} catch (e) {
			return {body: e.message};
		}
	}`)
	fixture.Contains(t, app.Do(getF).Text(), "cannot be verified here")
	app.SNP = refusingVerifier{}
	fixture.Equal(t, app.Do(getF).Text(), "1184 bytes, endorsed by nobody")
}
