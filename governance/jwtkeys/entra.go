package jwtkeys

// AnyTenant is the placeholder for a token's tenant in the issuers that Microsoft Entra publishes.
const AnyTenant = "{tenantid}"

// IsEntraHost reports whether a host issues tokens of Microsoft Entra: worldwide, US Government and
// China, in tokens of version 2.0 and, named sts, of 1.0.
func IsEntraHost(host string) bool {
	switch host {
	case "login.microsoftonline.com", "login.microsoftonline.us",
		"login.partner.microsoftonline.cn", "sts.windows.net", "sts.chinacloudapi.cn":
		return true
	}
	return false
}
