package region

// goroutineStackBytes returns how much of the present goroutine's stack is in use.
func goroutineStackBytes() int
