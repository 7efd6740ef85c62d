package api

import (
	"crypto/sha256"
	"encoding/hex"

	"concordat/js-apps/runtime"
	"concordat/ledger/keys"
)

// Self serves concordat.node.
type Self struct {
	NodeID string
	// ServiceKeys returns the key of the service, then the earlier ones, each as an SPKI.
	ServiceKeys func() ([][]byte, error)
}

var selfFunctions = []hostFunction{
	newHostFunction("getId", 0, requireNoArgs(markImpure(getNodeID))),
	newHostFunction("getServiceKeys", 0, requireNoArgs(markImpure(getServiceKeys))),
	newHostFunction("getPeerCertificate", 0, requireNoArgs(markImpure(getPeerCertificate))),
}

const noNode = "No node available"

func getNodeID(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	self := owningInterpreter(i).call.host.Self
	if self == nil {
		return i.Throw(runtime.InternalError, noNode)
	}
	return i.String(self.NodeID)
}

func getServiceKeys(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	self := owningInterpreter(i).call.host.Self
	if self == nil {
		return i.Throw(runtime.InternalError, noNode)
	}
	list, err := self.ServiceKeys()
	if err != nil {
		return i.Throw(runtime.InternalError, "Failed to get the service's keys: "+err.Error())
	}
	return buildArray(i, len(list), func(k int) runtime.Value {
		id := sha256.Sum256(list[k])
		b := buildObject(i)
		b.set(nameID, i.String(hex.EncodeToString(id[:])))
		b.set(namePublicKey, i.String(string(keys.PublicPEM(list[k]))))
		return b.obj
	})
}

func getPeerCertificate(i *runtime.Isolate, _ runtime.Value, _ []runtime.Value) runtime.Value {
	r := owningInterpreter(i).call.req
	if r == nil || len(r.PeerDER) == 0 {
		return runtime.Null
	}
	return i.String(string(keys.CertPEM(r.PeerDER)))
}
