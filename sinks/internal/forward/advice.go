package forward

// SendAgain is the remedy for a destination that lacks records which the sink with this id has delivered.
func SendAgain(id string) string {
	return "to send all of raw again, set `id: " + id + "_2` on the sink, and run `twgd apply`"
}
