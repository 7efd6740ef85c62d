package action

import "fmt"

func describeCodeUpgrade(v Args) string {
	s := "Lets each seat on " + v.clippedText("platform") + " take the code"
	if v["measurement"] != nil {
		s += " of measurement " + v.clippedText("measurement")
	}
	if v["host_data"] != nil {
		s += " with host data " + v.clippedText("host_data")
	}
	s += " by the replacement rule. "
	days := "7"
	if v["trial_days"] != nil {
		days = Clip(fmt.Sprint(v["trial_days"]))
	}
	if days == "0" {
		return s + "When the last has moved, all other code that is listed now is dropped, and there is no way back."
	}
	return s + "When the last has moved, a trial of " + days + " days begins, in which operators can go back without a vote. Then all other code that is listed now is dropped. After a security fix, end the trial at once."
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
