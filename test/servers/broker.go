package servers

import (
	"context"
	"errors"
	"net"
	"os"
	"syscall"
)

// BrokerPassword is that of a Broker's users: reader, who may consume, and writer, who may not.
const BrokerPassword = "correct-horse"

// debianModules is where Debian installs Python packages.
const debianModules = "/usr/lib/python3/dist-packages/"

// Queues is what RabbitMQServer and ArtemisServer have in common.
type Queues interface {
	Info() *Broker
	Declare(queue string) error
	Length(queue string) (int, error)
	Send(ctx context.Context, queue string, messages ...Message) error
	Python(ctx context.Context, queue, script string) error
	Close() error
}

// Message is a message for a queue. It has no id if ID is empty.
type Message struct {
	ID   string
	Body []byte
}

// Broker is the process of a message broker.
type Broker struct {
	Address, TLSAddress string
	Certificates        Certificates

	dir     string
	ports   *ports // those of the two addresses, and two more
	process *process
}

func (b *Broker) prepare(name string) (err error) {
	if b.dir, err = os.MkdirTemp("", "twgd-"+name+"-"); err != nil {
		return err
	}
	if b.ports, err = reservePorts(4); err != nil {
		return err
	}
	b.Address, b.TLSAddress = loopback(b.ports.numbers[0]), loopback(b.ports.numbers[1])
	b.Certificates, err = MakeCertificates(b.dir)
	return err
}

// Info returns b, for an interface value.
func (b *Broker) Info() *Broker { return b }

// Start starts the broker again after Kill, with the same addresses and messages.
func (b *Broker) Start(ctx context.Context) error { return b.process.start(ctx) }

// Kill ends the broker by SIGKILL.
func (b *Broker) Kill() error { return b.process.stop(syscall.SIGKILL) }

// Close ends the broker and removes its directory.
func (b *Broker) Close() (err error) {
	if b.process != nil {
		err = b.Kill()
	}
	if b.ports != nil {
		b.ports.release()
	}
	return errors.Join(err, os.RemoveAll(b.dir))
}

func (b *Broker) python(ctx context.Context, script, queue string) error {
	return runPythonJSON(ctx, "/usr/bin/python3", []string{"HOME=" + b.dir}, script+"\nprint('true')", nil, new(bool), b.Address, queue)
}

func accepting(address string) func(context.Context) error {
	return func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}
}

// debianFile installs a package unless the path exists.
func debianFile(ctx context.Context, path, pkg string) (string, error) {
	find := func() string {
		if _, err := os.Stat(path); err != nil {
			return ""
		}
		return path
	}
	return fromDebian(ctx, path, pkg, find, func(ctx context.Context) error { return apt(ctx, pkg) })
}
