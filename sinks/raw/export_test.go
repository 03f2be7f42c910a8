package raw

// TreatAllObjectsAsLarge makes the store send every object in advance that has to wait for others.
func (s *Store) TreatAllObjectsAsLarge() { s.medium.(*logs).log.large = largeSizes{} }
