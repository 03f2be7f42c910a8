package sources

import "context"

// Cluster describes the servers that a source is connected to. Its offsets are valid only there.
type Cluster struct {
	ID         string      // as the servers report it; may be empty
	Override   string      // replaces ID in the names of partitions; may be empty
	Partitions []Partition // of the stream's topics
}

// Clustered is implemented by a Config whose servers identify their cluster.
type Clustered interface {
	// Cluster asks the servers, so that validate and audit can tell whether the stream has read another one.
	Cluster(ctx context.Context) (Cluster, error)
}
