package sources_test

import (
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/sources"
)

// A source describes how it keeps its position, and twgd derives the delivery guarantee.
func ExampleDescription_Guarantee() {
	file := sources.Description{Position: sources.PositionInRaw, Traits: sources.Traits{Replayable: true}}
	queue := sources.Description{Position: sources.PositionInSender, Traits: sources.Traits{Prompt: true}, Identity: "a message id"}
	fmt.Println(file.Guarantee())
	fmt.Println(queue.Guarantee())

	// Output:
	// exactly once: the position is stored with the records
	// at least once: records are acknowledged when raw is durable, and repeats with a message id are stored once
}

type pollOptions struct {
	Every   sources.Duration `yaml:"every" default:"10s" min:"1s" doc:"Time between requests."`
	Timeout sources.Duration `yaml:"timeout" default:"5s" doc:"Time limit of a request."`
	Token   sources.Secret   `yaml:"token" secret:"true" doc:"Bearer token."`
}

func (o *pollOptions) Check(report sources.Report) {
	if o.Timeout > o.Every {
		report("timeout", o.Timeout.String(), "must not exceed every, which is "+o.Every.String())
	}
}

// Check reports what struct tags cannot express. twgd adds the file, line and column of the key.
func ExampleReport() {
	options := pollOptions{Every: sources.Duration(10 * time.Second), Timeout: sources.Duration(time.Minute), Token: "s3cret"}
	options.Check(func(key, found, problem string) { fmt.Printf("%s: %s (found %s)\n", key, problem, found) })
	fmt.Println(options.Token)

	// Output:
	// timeout: must not exceed every, which is 10s (found 1m)
	// (hidden)
}
