package fromconnect

import (
	"cmp"
	"regexp"
	"strings"
	"time"
	"unicode"
)

func (c *connector) convertSource() {
	kafka := &tree{}
	c.stream.set("source.kafka", kafka)
	kafka.set("brokers", c.brokers())
	c.convertTopics(kafka)
	c.convertPosition(kafka)
	if key := consumer + "auto.offset.reset"; c.choice(key, "earliest", "latest", "none") != "earliest" {
		c.note(Unsupported, key, "a partition without a committed offset is read from its start")
	}
	if c.has(consumer + "isolation.level") {
		kafka.set("isolation", c.choice(consumer+"isolation.level", "read_committed", "read_uncommitted"))
	}
	kafka.setGiven("rack", c.plain(consumer+"client.rack", "rack"))
	c.setMillis(kafka, "session_timeout", consumer+"session.timeout.ms", time.Second, 30*time.Minute)
	c.setMillis(kafka, "fetch.max_wait", consumer+"fetch.max.wait.ms", time.Millisecond, time.Minute)
	c.convertLogin(kafka)
}

// convertPosition chooses the consumer group, and where to start.
func (c *connector) convertPosition(kafka *tree) {
	key, prefix := c.first("iceberg.connect.group-id", consumer+"group.id"), "connect-"
	if c.kind == tabularIceberg { // it only falls back on Connect's group, which may be behind the table
		c.used[key] = true
		key, prefix = controlGroup, "cg-control-"
	}
	if !c.has(key) && !c.has("name") {
		c.fail("name", "missing; it determines the consumer group whose offsets twgd continues from")
	}
	if strings.ContainsFunc(c.get("name"), unicode.IsControl) {
		c.fail("name", "contains a control character, which Connect does not allow")
	}
	if c.kind == tabularIceberg && c.upserts() { // twgd fills a new table
		c.used[key] = true
		kafka.set("group", "twgd-"+c.name)
		kafka.set("start", "earliest")
		return
	}
	kafka.set("group", cmp.Or(c.plain(key, "group"), prefix+literal(c.get("name"))))
	kafka.set("start", "committed")
	if c.kind.family == "iceberg" {
		c.note(Action, "name", "the connector's group can be ahead of its table: pause the producers, let the connector commit once more, and only then stop it; "+
			"`twgd validate --connect` checks the result")
	}
	c.note(Action, "name", "stop the connector; twgd continues from the offsets of its consumer group")
}

func (c *connector) convertLogin(kafka *tree) {
	protocol := c.choice(consumer+"security.protocol", "plaintext", "ssl", "sasl_plaintext", "sasl_ssl")
	if strings.HasSuffix(protocol, "ssl") {
		kafka.set("tls.enabled", true)
		c.convertStores(kafka, consumer)
	}
	if strings.HasPrefix(protocol, "sasl") {
		kafka.set("sasl", c.sasl())
	}
}

var listenerPrefix = regexp.MustCompile(`^\w+://`)

func (c *connector) brokers() (brokers []string) {
	key := consumer + "bootstrap.servers"
	switch {
	case len(c.options.Brokers) > 0:
		c.used[key] = true
		return c.options.Brokers
	case !c.has(key):
		c.note(Action, "bootstrap.servers", "set source.kafka.brokers and its login, or convert again with --worker or --brokers")
		return []string{"localhost:9092"}
	case provided.MatchString(c.settings[key].value):
		return []string{c.variable(key, "broker", "one broker's host:port", "localhost:9092")}
	}
	for _, broker := range c.list(key) {
		if strings.Contains(broker, "@") {
			c.fail(key, "expected host:port, without credentials")
		}
		brokers = append(brokers, literal(listenerPrefix.ReplaceAllString(broker, "")))
	}
	return brokers
}

var topicName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

func (c *connector) convertTopics(kafka *tree) {
	c.topics = c.list("topics")
	pattern := c.get("topics.regex")
	if (len(c.topics) == 0) == (pattern == "") {
		c.fail("topics", "a sink connector needs either topics or topics.regex")
	}
	for _, topic := range c.topics {
		if !topicName.MatchString(topic) {
			c.fail("topics", "expected topic names separated by commas")
		}
	}
	if pattern == "" {
		kafka.set("topics", c.topics)
		return
	}
	kafka.set("topics_regex", literal(c.wholeMatch("topics.regex").String()))
}

// wholeMatch compiles a Java expression, which must match the whole text.
func (c *connector) wholeMatch(key string) *regexp.Regexp {
	_, unbalanced := regexp.Compile(c.get(key))
	r, err := regexp.Compile("^(?:" + c.get(key) + ")$")
	if err != nil || unbalanced != nil {
		c.fail(key, "not a valid RE2 expression; rewrite it without lookaround, backreferences and possessive quantifiers")
		return regexp.MustCompile("^$")
	}
	return r
}

// convertStores converts the trust store and key store of a Java client.
func (c *connector) convertStores(to *tree, prefix string) {
	for _, store := range []struct {
		name string
		keys []string
	}{{"ssl.truststore", []string{"tls.ca_file"}}, {"ssl.keystore", []string{"tls.cert_file", "tls.key_file"}}} {
		location := prefix + store.name + ".location"
		if !c.has(location) {
			continue
		}
		if strings.EqualFold(c.get(prefix+store.name+".type"), "PEM") {
			for _, key := range store.keys {
				to.set(key, c.plain(location, "/store.pem"))
			}
			continue
		}
		c.note(Action, location, "twgd reads only PEM files: export the store, and set "+strings.Join(store.keys, " and "))
		c.used[prefix+store.name+".password"] = true
	}
}

const jaas = consumer + "sasl.jaas.config"

// jaasOption returns an option of the login module that is not secret.
func (c *connector) jaasOption(name string) string {
	for _, m := range jaasOptions.FindAllStringSubmatch(c.settings[jaas].value, -1) {
		if value := m[2] + m[3] + m[4]; m[1] == name && !provided.MatchString(value) {
			return literal(value)
		}
	}
	return ""
}

var jaasOptions = regexp.MustCompile(`(\w+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\s;]*))`)

func (c *connector) sasl() *tree {
	sasl := &tree{}
	mechanism := strings.ToUpper(c.choice(consumer+"sasl.mechanism", "gssapi", "plain", "scram-sha-256", "scram-sha-512", "oauthbearer", "aws_msk_iam"))
	handler := c.first(consumer+"sasl.login.callback.handler.class", consumer+"sasl.client.callback.handler.class")
	if strings.HasPrefix(c.class(handler), "IAM") {
		mechanism = "AWS_MSK_IAM"
	}
	sasl.set("mechanism", mechanism)
	c.used[jaas] = true
	switch mechanism {
	case "AWS_MSK_IAM":
		sasl.setGiven("aws_profile", c.jaasOption("awsProfileName"))
		if c.jaasOption("awsRoleArn") != "" {
			c.note(Action, jaas, "name the role in an AWS profile, and set sasl.aws_profile")
		}
	case "GSSAPI":
		sasl.set("username", c.jaasOrVariable("principal", "kafka_principal", "twgd@EXAMPLE.COM"))
		sasl.set("kerberos.keytab", c.jaasOrVariable("keyTab", "kafka_keytab", "/twgd.keytab"))
		sasl.setGiven("kerberos.service_name", cmp.Or(c.plain(consumer+"sasl.kerberos.service.name", "kafka"), c.jaasOption("serviceName")))
	case "OAUTHBEARER":
		c.convertOAuth(sasl)
	default:
		sasl.set("username", c.variable(jaas, "kafka_username", "its username", secretSample))
		sasl.set("password", c.variable(jaas, "kafka_password", "its password", secretSample))
	}
	return sasl
}

func (c *connector) jaasOrVariable(option, purpose, sample string) string {
	if value := c.jaasOption(option); value != "" {
		return value
	}
	return c.variable(jaas, purpose, "its "+option, sample)
}

func (c *connector) convertOAuth(sasl *tree) {
	endpoint := consumer + "sasl.oauthbearer.token.endpoint.url"
	if file, ok := strings.CutPrefix(c.settings[endpoint].value, "file:"); ok {
		c.used[endpoint] = true
		sasl.set("token_file", "/"+literal(strings.TrimLeft(file, "/")))
		return
	}
	if c.has(endpoint) {
		sasl.set("oauth2.token_url", c.url(endpoint))
	} else {
		sasl.set("oauth2.token_url", c.variable(endpoint, "kafka_token_url", "the token endpoint", "https://example.com"))
	}
	sasl.set("oauth2.client_id", c.variable(jaas, "kafka_client_id", "its clientId", secretSample))
	sasl.set("oauth2.client_secret", c.variable(jaas, "kafka_client_secret", "its clientSecret", secretSample))
	sasl.setGiven("oauth2.scope", c.jaasOption("scope"))
	if strings.Contains(c.settings[jaas].value, "extension_") {
		c.note(Action, jaas, "copy its extension_ options to sasl.extensions")
	}
}

func (c *connector) convertErrors() {
	if c.choice("errors.tolerance", "none", "all") == "none" && c.has("errors.tolerance") {
		c.note(Unsupported, "errors.tolerance", "twgd quarantines a bad record and continues")
	}
	if key := "errors.deadletterqueue.topic.name"; c.has(key) {
		kafka := &tree{}
		kafka.set("brokers", c.brokers())
		kafka.set("topic", c.plain(key, "topic"))
		c.convertLogin(kafka)
		c.stream.set("quarantine.kafka", kafka)
		c.note(Action, key, "rejects are written with the consumer's login, and have other headers than Connect's")
	}
}
