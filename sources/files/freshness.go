package files

import (
	"time"

	"github.com/stream-arrow/twgd/sources/files/internal/discover"
)

// repeatListingWarning is the shortest time between two warnings about slow listings.
const repeatListingWarning = time.Hour

// freshFor is how long a timely scan lets the status say that nothing is left to read. It is also the longest time that
// a timely scan may lag behind the folder, so such a status is never based on a listing older than twice this.
func (o *origin) freshFor() time.Duration { return (o.poll + time.Second) * 3 / 2 }

// covered returns the time before which all finished files are in the catalog, after a complete scan that began at start.
// The files that this scan has left for later may have appeared at any time since the previous one began.
func covered(previous, start time.Time, result discover.Result) time.Time {
	if len(result.Settling) > 0 || result.Raced {
		return previous
	}
	return start
}

// announceIfTimely tells the nodes that rely on this node's scans that the catalog is up to date.
func (o *origin) announceIfTimely(covered time.Time) {
	if o.sharing.view != "" && time.Since(covered) <= o.freshFor() {
		o.sharing.notices.Post(o.sharing.timelyTopic())
	}
}

// freshUntil returns the time from which on the folder may have had files for too long that this node does not know.
// The caller must read the catalog afterwards.
func (o *origin) freshUntil(s scanStatus) time.Time {
	own := s.covered.Add(2 * o.freshFor())
	announced := o.sharing.notices.Last(o.sharing.timelyTopic()).Add(o.freshFor())
	catalogOutdated := o.catalog.Synced().Before(o.sharing.notices.Since(o.sharing.topic))
	if announced.After(own) && !catalogOutdated {
		return announced
	}
	return own
}

// warnOfSlowListing explains why the lag can be unknown if a listing takes this long. A scan that leaves files to settle
// covers only the time before the previous scan, so it is timely only if two listings and the pause between them fit into freshFor.
func (o *origin) warnOfSlowListing(listing time.Duration) {
	twoScans := (listingShare + 2) * listing
	if o.deps.Once || twoScans <= o.freshFor() || time.Since(o.warnedOfListing) < repeatListingWarning {
		return
	}
	o.warnedOfListing = time.Now()
	o.deps.Log.Warn("listing the files is slow, so new files are found late, and the lag can be unknown between listings; "+
		"set poll to suggested_poll, or move old files out of the folder",
		"listing", listing.Round(time.Millisecond).String(), "poll", o.poll.String(), "suggested_poll", twoScans.Round(time.Second).String())
}
