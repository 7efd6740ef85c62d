package dcap

import (
	"crypto/sha512"
	"encoding/binary"
	"encoding/hex"

	"concordat/node/attest"
)

func (v *verification) buildClaims(format attest.Format) *attest.Claims {
	version := binary.BigEndian.AppendUint16(v.platform.CPUSVN[:], v.platform.PCESVN)
	c := &attest.Claims{
		Format: format, ReportData: v.quote.ReportData, Debug: isDebug(v.quote),
		Status: string(v.level.Status), Advisories: v.level.Advisories, Expires: v.expiry,
		TCB: &attest.TCBClaims{
			CPUID: hex.EncodeToString(v.platform.FMSPC[:]), Version: hex.EncodeToString(version),
		},
	}
	if e := v.quote.Enclave; e != nil {
		c.Measurement = hex.EncodeToString(e.MREnclave[:])
		c.Enclave = &attest.EnclaveClaims{
			Signer: hex.EncodeToString(e.MRSigner[:]), ProductID: e.ProductID, SVN: e.SVN,
		}
		return c
	}
	td := v.quote.TD
	c.Measurement, c.HostData = Measure(td), hex.EncodeToString(td.MRConfigID[:])
	c.Machine = &attest.MachineClaims{
		MRTD: hex.EncodeToString(td.MRTD[:]), ServiceTD: hex.EncodeToString(td.ServiceTD[:]),
		Relaunch: v.relaunch,
	}
	for i, r := range td.RTMR {
		c.Machine.RTMR[i] = hex.EncodeToString(r[:])
	}
	return c
}

// Measure returns the measurement of a TDX machine: SHA-384 of MRTD, RTMR0 to RTMR3 and
// MRSERVICETD, 48 bytes each, in lower-case hexadecimal digits. MRTD alone would only identify the
// firmware, and leave the operator free to boot any kernel with it. MRSERVICETD is zero unless
// another machine may migrate this one, and so read it.
func Measure(td *TD) string {
	h := sha512.New384()
	h.Write(td.MRTD[:])
	for _, r := range td.RTMR {
		h.Write(r[:])
	}
	h.Write(td.ServiceTD[:])
	return hex.EncodeToString(h.Sum(nil))
}
