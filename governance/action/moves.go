package action

import (
	"regexp"
	"strconv"
	"strings"
)

var movingOperator = Field{
	Name: "operator", Kind: ID, Of: "operator", Required: true, Example: "operator_cert.pem",
	About: "whose node it is: the operator's id or certificate",
}

// nodeAddress is ADDRESS of moves.js.
var nodeAddress = regexp.MustCompile(`^([a-z0-9][a-z0-9._-]{0,252}|\[[0-9a-f:.]{2,45}\]):([1-9][0-9]{0,4})$`)

func isNodeAddress(text string) bool {
	parts := nodeAddress.FindStringSubmatch(strings.ToLower(text))
	if parts == nil || parts[1] == "0.0.0.0" || parts[1] == "[::]" {
		return false
	}
	_, err := strconv.ParseUint(parts[2], 10, 16)
	return err == nil
}

func checkMove(v Args) (field, why string) {
	for _, name := range []string{"from", "address", "peer_address"} {
		if !isNodeAddress(v.clippedText(name)) {
			return name, "want the HOST:PORT at which others reach the node"
		}
	}
	if strings.EqualFold(v.clippedText("address"), v.clippedText("peer_address")) {
		return "peer_address", "want another one than address"
	}
	return "", ""
}
