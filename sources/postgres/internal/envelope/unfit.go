package envelope

// HasUnfitValues reports whether a type has values that its Avro type cannot hold, such as infinity in a date.
func (t Type) HasUnfitValues() bool {
	_, _, decimal := t.decimal()
	return decimal || t.Array || t.OID == oidDate || t.OID == oidTime || t.OID == oidTimestamp || t.OID == oidTimestamptz
}
