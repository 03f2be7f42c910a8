// Package queues tests the sources rabbitmq and amqp in this process, against real brokers. The tests
// have the build tag e2e. Those that run the program are in test/e2e.
package queues
