package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

const (
	rabbitMQProgram  = "/usr/lib/rabbitmq/bin/rabbitmq-server"
	rabbitMQ4Version = "4.2.5"
)

const rabbitMQConfig = `listeners.tcp.default = %[1]s
listeners.ssl.default = %[2]s
ssl_options.cacertfile = %[3]s
ssl_options.certfile = %[4]s
ssl_options.keyfile = %[4]s
ssl_options.verify = verify_peer
ssl_options.fail_if_no_peer_cert = false
ssl_cert_login_from = common_name
auth_mechanisms.1 = PLAIN
auth_mechanisms.2 = EXTERNAL
disk_free_limit.absolute = 50MB
handshake_timeout = 120000
ssl_handshake_timeout = 120000
load_definitions = %[5]s/definitions.json
log.console = true
log.file = false
`

const rabbitMQDefinitions = `{"vhosts": [{"name": "/"}],
"users": [{"name": "guest", "password": "guest", "tags": ""}, {"name": "twgd test client", "password_hash": "", "tags": ""},
  {"name": "reader", "password": "` + BrokerPassword + `", "tags": ""}, {"name": "writer", "password": "` + BrokerPassword + `", "tags": ""}],
"permissions": [{"user": "guest", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"},
  {"user": "twgd test client", "vhost": "/", "configure": "", "write": "", "read": ".*"},
  {"user": "reader", "vhost": "/", "configure": "", "write": "", "read": ".*"},
  {"user": "writer", "vhost": "/", "configure": "", "write": ".*", "read": ""}]}`

// RabbitMQServer is one node of RabbitMQ. It also accepts guest and the client certificate.
type RabbitMQServer struct {
	Broker
	epmd *process
}

// RabbitMQ starts Debian's broker, without queues. Close it.
func RabbitMQ(ctx context.Context) (*RabbitMQServer, error) {
	program, err := installRabbitMQ(ctx)
	if err != nil {
		return nil, err
	}
	return startRabbitMQ(ctx, program, "/usr/bin")
}

// RabbitMQ4 starts version 4, which also speaks AMQP 1.0, and deletes a message from a quorum queue
// after 20 returns. It is installed on first use. Close it.
func RabbitMQ4(ctx context.Context) (*RabbitMQServer, error) {
	prefix, err := installRabbitMQ4(ctx)
	if err != nil {
		return nil, err
	}
	return startRabbitMQ(ctx, filepath.Join(prefix, "lib/rabbitmq/sbin/rabbitmq-server"), filepath.Join(prefix, "bin"))
}

// startRabbitMQ runs program with the Erlang in the given folder.
func startRabbitMQ(ctx context.Context, program, erlang string) (_ *RabbitMQServer, err error) {
	s := &RabbitMQServer{}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if err := s.prepare("rabbitmq"); err != nil {
		return nil, err
	}
	for name, text := range map[string]string{
		"rabbitmq.conf":    fmt.Sprintf(rabbitMQConfig, s.Address, s.TLSAddress, s.Certificates.CA, s.Certificates.Server, s.dir),
		"definitions.json": rabbitMQDefinitions, "plugins": "[rabbitmq_auth_mechanism_ssl].\n",
	} {
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	// Erlang would start its port mapper as a daemon, which outlives the test.
	mapper := strconv.Itoa(s.ports.numbers[2])
	s.epmd = &process{name: "epmd", command: func() *exec.Cmd {
		return exec.Command(filepath.Join(erlang, "epmd"), "-address", "127.0.0.1", "-port", mapper)
	},
		death: syscall.SIGKILL, log: filepath.Join(s.dir, "epmd.log"), ready: accepting("127.0.0.1:" + mapper), limit: time.Minute}
	env := append(os.Environ(), "PATH="+erlang+":"+os.Getenv("PATH"), "HOME="+s.dir, "ERL_EPMD_ADDRESS=127.0.0.1", "ERL_EPMD_PORT="+mapper, "ERL_CRASH_DUMP_SECONDS=0",
		"RABBITMQ_NODENAME=test@localhost", "RABBITMQ_DIST_PORT="+strconv.Itoa(s.ports.numbers[3]), "RABBITMQ_CONF_ENV_FILE=/dev/null",
		"RABBITMQ_MNESIA_BASE="+s.dir+"/data", "RABBITMQ_LOG_BASE="+s.dir, "RABBITMQ_CONFIG_FILE="+s.dir+"/rabbitmq.conf",
		"RABBITMQ_ENABLED_PLUGINS_FILE="+s.dir+"/plugins",
		"RABBITMQ_ALLOW_INPUT=1", // makes the script replace itself with Erlang, which then gets the signals
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-noinput -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}")
	s.process = &process{name: "RabbitMQ", death: syscall.SIGKILL, log: filepath.Join(s.dir, "broker.log"), ready: accepting(s.TLSAddress), limit: 10 * time.Minute,
		command: func() *exec.Cmd {
			cmd := exec.Command(program)
			cmd.Dir, cmd.Env = s.dir, env
			return cmd
		}}
	if err := s.epmd.start(ctx); err != nil {
		return nil, err
	}
	return s, s.Start(ctx)
}

// Close ends the broker and removes its directory.
func (s *RabbitMQServer) Close() error {
	err := s.Broker.Close()
	if s.epmd != nil {
		err = errors.Join(err, s.epmd.stop(syscall.SIGKILL))
	}
	return err
}

// Channel calls f with a channel of a new connection.
func (s *RabbitMQServer) Channel(f func(*amqp091.Channel) error) error {
	conn, err := amqp091.DialConfig("amqp://"+s.Address, amqp091.Config{Heartbeat: 5 * time.Minute})
	if err != nil {
		return err
	}
	defer conn.Close()
	channel, err := conn.Channel()
	if err != nil {
		return err
	}
	return errors.Join(f(channel), channel.Close())
}

// Declare creates a durable classic queue.
func (s *RabbitMQServer) Declare(queue string) error { return s.DeclareAs(queue, "classic") }

// DeclareAs creates a durable queue of a type, such as quorum.
func (s *RabbitMQServer) DeclareAs(queue, kind string) error {
	return s.Channel(func(c *amqp091.Channel) error {
		_, err := c.QueueDeclare(queue, true, false, false, false, amqp091.Table{"x-queue-type": kind})
		return err
	})
}

// Length counts the messages of a queue that has no consumer.
func (s *RabbitMQServer) Length(queue string) (n int, err error) {
	err = s.Channel(func(c *amqp091.Channel) error {
		state, err := c.QueueDeclarePassive(queue, false, false, false, false, nil)
		if n = state.Messages; err == nil && state.Consumers > 0 {
			return errors.New("the queue still has a consumer")
		}
		return err
	})
	return n, err
}

// Send publishes persistent messages, and waits until the broker has confirmed them.
func (s *RabbitMQServer) Send(ctx context.Context, queue string, messages ...Message) error {
	return s.Channel(func(c *amqp091.Channel) error {
		if err := c.Confirm(false); err != nil {
			return err
		}
		var confirmations []*amqp091.DeferredConfirmation
		for _, m := range messages {
			pending, err := c.PublishWithDeferredConfirm("", queue, true, false, amqp091.Publishing{MessageId: m.ID, Body: m.Body, DeliveryMode: amqp091.Persistent})
			if err != nil {
				return err
			}
			confirmations = append(confirmations, pending)
		}
		for _, pending := range confirmations {
			if ok, err := pending.WaitContext(ctx); !ok {
				return errors.Join(errors.New("the broker did not confirm a message"), err)
			}
		}
		return nil
	})
}

const pikaPrelude = `import json, pika
def send(messages):
    connection = pika.BlockingConnection(pika.URLParameters(f"amqp://{sys.argv[1]}/?heartbeat=0&socket_timeout=300&stack_timeout=300"))
    channel = connection.channel()
    channel.tx_select()
    for i, (body, properties) in enumerate(messages):
        channel.basic_publish("", sys.argv[2], body, pika.BasicProperties(delivery_mode=2, **properties))
        if i % 500 == 499:
            channel.tx_commit()
    channel.tx_commit()
    connection.close()
def message(id, body):
    return body, {"message_id": id}
`

// Python runs a script in which send(messages) publishes with pika. A message is a body with the
// arguments of pika.BasicProperties, or message(id, body).
func (s *RabbitMQServer) Python(ctx context.Context, queue, script string) error {
	if _, err := installPika(ctx); err != nil {
		return err
	}
	return s.python(ctx, pikaPrelude+script, queue)
}

func installRabbitMQ(ctx context.Context) (string, error) {
	return debianFile(ctx, rabbitMQProgram, "rabbitmq-server")
}

func installRabbitMQ4(ctx context.Context) (string, error) {
	dir, err := installed(ctx, "rabbitmq-"+rabbitMQ4Version, func(ctx context.Context, dir string) error {
		micromamba, err := need("RabbitMQ 4", "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
		if err != nil {
			return err
		}
		return runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--prefix", filepath.Join(dir, "env"), "--override-channels", "--channel", "conda-forge",
			"rabbitmq-server="+rabbitMQ4Version)
	})
	return filepath.Join(dir, "env"), err
}

func installPika(ctx context.Context) (string, error) {
	return debianFile(ctx, debianModules+"pika", "python3-pika")
}
