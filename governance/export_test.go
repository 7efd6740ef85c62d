package governance

// Unexported parts that tests cannot reach otherwise.
var (
	GuardReplay      = new(Engine).checkReplay
	ParseTime        = parseTime
	ParseBallot      = parseBallot
	ParseStateDigest = parseStateDigest
	ParseShare       = parseShare
)
