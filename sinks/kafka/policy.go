package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// essential are the settings that are never omitted, because the brokers' defaults could delete or refuse records.
var essential = []string{cleanupPolicy, retentionMillis, retentionBytes, "max.message.bytes"}

// creationError is a broker's refusal to create a topic.
type creationError struct {
	code   *kerr.Error
	detail string // may be empty
}

func (e *creationError) Unwrap() error { return e.code }

func (e *creationError) Error() string {
	if e.detail == "" {
		return e.code.Message
	}
	return fmt.Sprintf("%s: %.200s", e.code.Message, e.detail)
}

func refusesSettings(err error) bool {
	return errors.Is(err, kerr.PolicyViolation) || errors.Is(err, kerr.InvalidConfig)
}

// createTopic creates a topic without the optional settings that the brokers refuse. With trial, it only asks
// whether they would. A refusal is a *creationError, and an existing topic is not an error.
func (s *sink) createTopic(ctx context.Context, name string, like blueprint, trial bool) (created bool, err error) {
	var omitted []string
	if created, err = s.requestTopic(ctx, name, like, trial); refusesSettings(err) {
		if like, omitted, err = s.allowedPart(ctx, name, like); err == nil {
			created, err = s.requestTopic(ctx, name, like, trial)
		}
	}
	if created && len(omitted) > 0 {
		s.deps.Log.Warn("created a topic without settings that the brokers refuse; their defaults apply", "topic", name, "omitted", omitted)
	} else if created {
		s.deps.Log.Info("created a topic", "topic", name)
	}
	return created, err
}

// allowedPart tries the optional settings one by one, because a policy need not say which it refuses.
func (s *sink) allowedPart(ctx context.Context, name string, like blueprint) (allowed blueprint, omitted []string, _ error) {
	allowed = blueprint{like.partitions, maps.Clone(like.settings)}
	maps.DeleteFunc(allowed.settings, func(setting, _ string) bool { return !slices.Contains(essential, setting) })
	for _, setting := range slices.Sorted(maps.Keys(like.settings)) {
		if slices.Contains(essential, setting) {
			continue
		}
		allowed.settings[setting] = like.settings[setting]
		if _, err := s.requestTopic(ctx, name, allowed, true); refusesSettings(err) {
			delete(allowed.settings, setting)
			omitted = append(omitted, setting)
		} else if err != nil {
			return blueprint{}, nil, err
		}
	}
	return allowed, omitted, nil
}

func (s *sink) requestTopic(ctx context.Context, name string, like blueprint, trial bool) (created bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: like.partitions, ReplicationFactor: -1}
	for setting, value := range like.settings {
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: setting, Value: &value})
	}
	req.Topics, req.ValidateOnly = append(req.Topics, topic), trial
	resp, err := req.RequestWith(ctx, s.client)
	if err != nil {
		return false, err
	}
	if len(resp.Topics) == 0 {
		return false, errors.New("the CreateTopics response lacks the topic")
	}
	answer := resp.Topics[0]
	if answer.ErrorCode == 0 || answer.ErrorCode == kerr.TopicAlreadyExists.Code {
		return answer.ErrorCode == 0 && !trial, nil
	}
	refusal := &creationError{code: kerr.TypedErrorForCode(answer.ErrorCode)}
	if refusal.code.Retriable {
		return false, topicError(name, refusal.code)
	}
	if answer.ErrorMessage != nil {
		refusal.detail = *answer.ErrorMessage
	}
	return false, refusal
}
