package servers

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	goamqp "github.com/Azure/go-amqp"
)

// artemisVersion is the release that artemis.pom.xml pins.
const artemisVersion = "2.42.0"

//go:embed artemis.pom.xml
var artemisPom []byte

//go:embed artemis.java
var artemisSource []byte

// ArtemisServer is Apache ActiveMQ Artemis with AMQP 1.0. It also accepts anonymous clients, and
// creates no queues automatically.
type ArtemisServer struct{ Broker }

// Artemis starts a broker without queues. Close it.
func Artemis(ctx context.Context) (*ArtemisServer, error) {
	classPath, err := installArtemis(ctx)
	if err != nil {
		return nil, err
	}
	s := &ArtemisServer{}
	if err = s.prepare("artemis"); err == nil {
		args := []string{"-Xmx768m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-Djava.io.tmpdir=" + s.dir,
			"-cp", classPath, "TestBroker", s.dir, s.Address, s.TLSAddress, strconv.Itoa(s.ports.numbers[2]), s.Certificates.Server, BrokerPassword}
		s.process = &process{name: "Artemis", command: func() *exec.Cmd { return exec.Command("java", args...) }, death: syscall.SIGKILL,
			log: filepath.Join(s.dir, "broker.log"), ready: accepting(loopback(s.ports.numbers[2])), limit: 5 * time.Minute}
		err = s.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *ArtemisServer) control(command, queue string) (int, error) {
	response, err := http.Get("http://" + loopback(s.ports.numbers[2]) + "/" + command + "/" + queue)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(answer))
}

// Declare creates a durable queue with an address of the same name.
func (s *ArtemisServer) Declare(queue string) error {
	_, err := s.control("ANYCAST", queue)
	return err
}

// DeclareTopic creates a topic with a durable subscription of the same name.
func (s *ArtemisServer) DeclareTopic(topic string) error {
	_, err := s.control("MULTICAST", topic)
	return err
}

// Length counts the messages that are not acknowledged.
func (s *ArtemisServer) Length(queue string) (int, error) { return s.control("length", queue) }

// Session calls f with a session of a new connection.
func (s *ArtemisServer) Session(ctx context.Context, f func(*goamqp.Session) error) error {
	conn, err := goamqp.Dial(ctx, "amqp://"+s.Address, &goamqp.ConnOptions{SASLType: goamqp.SASLTypeAnonymous()})
	if err != nil {
		return err
	}
	defer conn.Close()
	session, err := conn.NewSession(ctx, nil)
	if err != nil {
		return err
	}
	return errors.Join(f(session), session.Close(ctx))
}

// Send sends durable messages, and waits until the broker has accepted them.
func (s *ArtemisServer) Send(ctx context.Context, queue string, messages ...Message) error {
	return s.Session(ctx, func(session *goamqp.Session) error {
		sender, err := session.NewSender(ctx, queue, nil)
		if err != nil {
			return err
		}
		receipts := make([]goamqp.SendReceipt, len(messages))
		for i, m := range messages {
			message := &goamqp.Message{Header: &goamqp.MessageHeader{Durable: true, Priority: 4}, Data: [][]byte{m.Body}}
			if m.ID != "" {
				message.Properties = &goamqp.MessageProperties{MessageID: m.ID}
			}
			if receipts[i], err = sender.SendWithReceipt(ctx, message, nil); err != nil {
				return err
			}
		}
		for _, receipt := range receipts {
			state, err := receipt.Wait(ctx)
			if _, accepted := state.(*goamqp.StateAccepted); !accepted {
				return errors.Join(fmt.Errorf("the broker answered a message with %v", state), err)
			}
		}
		return nil
	})
}

const protonPrelude = `import json, proton, proton.utils
def send(messages):
    connection = proton.utils.BlockingConnection(sys.argv[1], timeout=300, allowed_mechs="ANONYMOUS")
    link = connection.create_sender(sys.argv[2]).link
    deliveries = []
    for body, properties in messages:
        connection.wait(lambda: link.credit > 0)
        deliveries.append(link.send(proton.Message(body=body, durable=True, **properties)))
    for delivery in deliveries:
        connection.wait(lambda: delivery.settled)
        assert delivery.remote_state == proton.Delivery.ACCEPTED, delivery.remote_state
    connection.close()
def message(id, body):
    return body, {"id": id}
`

// Python runs a script in which send(messages) sends with Qpid Proton. A message is a body with the
// arguments of proton.Message, or message(id, body).
func (s *ArtemisServer) Python(ctx context.Context, queue, script string) error {
	if _, err := installProton(ctx); err != nil {
		return err
	}
	return s.python(ctx, protonPrelude+script, queue)
}

func installProton(ctx context.Context) (string, error) {
	return debianFile(ctx, debianModules+"proton", "python3-qpid-proton")
}

// installArtemis returns the broker's class path.
func installArtemis(ctx context.Context) (string, error) {
	java, err := need("Artemis", "java", installJava)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(artemisSource)
	dir, err := installed(ctx, fmt.Sprintf("artemis-%s-%x", artemisVersion, sum[:4]), func(ctx context.Context, dir string) error {
		mvn, err := need("Artemis", "mvn", installMaven)
		pom, source := filepath.Join(dir, "pom.xml"), filepath.Join(dir, "TestBroker.java")
		if err = errors.Join(err, os.WriteFile(pom, artemisPom, 0o644), os.WriteFile(source, artemisSource, 0o644)); err != nil {
			return err
		}
		if err := runTool(ctx, nil, mvn, "-q", "-B", "-ntp", "-f", pom, mavenDependency+":copy-dependencies", "-DoutputDirectory="+dir); err != nil {
			return err
		}
		jars, _ := filepath.Glob(dir + "/*.jar")
		return runTool(ctx, nil, java, "-m", "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-cp", strings.Join(jars, ":"), "-d", dir, source)
	})
	return dir + ":" + dir + "/*", err
}
