package raw

// TreatAllObjectsAsLarge makes the store send every object in advance that has to wait for others.
func (s *Store) TreatAllObjectsAsLarge() { s.medium.(*logs).log.large = largeSizes{} }

// LimitCacheMemory sets the memory for the headers of log objects. It must be called before the first read or write.
func (s *Store) LimitCacheMemory(bytes int64) { s.medium.(*logs).reader.cache.memoryLimit = bytes }

// CountIndexBytes acts as if the log had written objects whose indexes have that many more bytes.
func (s *Store) CountIndexBytes(bytes int64) { s.medium.(*logs).log.indexBytes.Add(bytes) }
