package raw

import "sync"

// longLock is a mutex that may be held while waiting for a timer. A goroutine that waits for a
// sync.Mutex stops the clock of testing/synctest, so the timer would never fire.
type longLock struct {
	once sync.Once
	held chan struct{}
}

func (l *longLock) Lock() {
	l.once.Do(func() { l.held = make(chan struct{}, 1) })
	l.held <- struct{}{}
}

func (l *longLock) Unlock() { <-l.held }
