package action

func describeCodeUpgrade(v Args) string {
	s := "Lets each seat on " + v.clippedText("platform") + " take the code"
	if v["measurement"] != nil {
		s += " of measurement " + v.clippedText("measurement")
	}
	if v["host_data"] != nil {
		s += " with host data " + v.clippedText("host_data")
	}
	return s + " by the replacement rule. When the last has moved, all other code that is listed now is dropped."
}

func checkCodeUpgrade(v Args) (field, why string) {
	on := v.clippedText("platform")
	needed, other := "measurement", "host_data"
	if on == "virtual" || on == "azure-snp" {
		needed, other = other, needed
	}
	switch {
	case v[other] != nil && on != "snp":
		return other, "it names no code on " + on
	case v[other] == nil && v[needed] == nil:
		return needed, "it is missing: name the new code"
	}
	return "", ""
}
