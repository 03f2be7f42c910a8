package fromconnect

import "strings"

func (c *connector) convertValue() {
	value := c.decoding("value")
	if c.typed = value != nil; !c.typed {
		return
	}
	if c.kind == debeziumJDBC && !c.chain.unwrapped && !c.chain.changesFields() { // its JDBC sink unwraps change events itself
		c.chain.unwrapped = true
		c.noteFlattenedEvents()
	}
	if c.chain.unwrapped {
		if c.class("value.converter") == "ProtobufConverter" {
			c.note(Unsupported, "value.converter", "twgd cannot unwrap change events in Protobuf")
		}
		value.set("unwrap", "debezium")
	}
	if c.schemaless() { // Connect never takes text for a time
		value.set("infer_times", "text")
	}
	if !c.schemaless() { // otherwise a time that is finer than a microsecond would be null
		value.set("nanoseconds", "truncate")
	}
	value.setGiven("connector", c.kind.mimicked)
	if !c.schemaless() && c.replacesNulls() {
		value.set("nulls", "default")
	}
	if !c.schemaless() && c.kind != debeziumJDBC { // only that connector knows Debezium's types
		value.set("debezium_types", "encoded")
	}
	c.stream.set("decode.value", value)
}

// noteFlattenedEvents names the edits for a topic of plain rows, which Debezium's sink also accepts.
func (c *connector) noteFlattenedEvents() {
	unwrap := "remove unwrap"
	if c.plainJSON() {
		unwrap = "set decode.value.unwrap to connect"
	}
	c.note(Action, "connector.class", "whole change events are assumed, and other records are rejected; for flattened events, "+unwrap+
		", and remove truncates and the condition on _op if they are there")
}

// replacesNulls reports whether a null gets the default of its field: from the converter, a transform or the connector.
func (c *connector) replacesNulls() bool {
	const setting = "replace.null.with.default"
	byDefault := func(key string) bool { return c.choice(key, "true", "false") == "true" }
	var byConverter bool
	switch class := c.class("value.converter"); {
	case c.plainJSON():
		byConverter = byDefault("value.converter." + setting)
	case class == "ProtobufConverter", class == "JsonSchemaConverter":
		return false
	case strings.HasPrefix(c.get("value.converter"), "io.apicurio."):
	default:
		byConverter = !c.flag("value.converter.ignore.default.for.nullables")
	}
	byConnector := c.kind != debeziumJDBC && (c.kind != confluentJDBC || byDefault(setting))
	return byConverter || byConnector || c.chain.replacesNulls
}

// decoding converts the converter of the key or the value. It returns nil if that yields no fields.
func (c *connector) decoding(part string) *tree {
	key, d := part+".converter", &tree{}
	class := strings.TrimSuffix(c.class(key), "Converter")
	if class == "" {
		class = "Json"
		if c.has(key + ".schema.registry.url") {
			class = "Avro"
		}
		c.note(Action, key, "the worker's converter applies, and "+class+"Converter is assumed; check decode."+part+", or convert again with --worker")
	}
	switch {
	case strings.HasPrefix(c.get(key), "io.apicurio."):
		d.set("registry", c.addRegistry(part, c.apicurio(key+".apicurio.registry.")))
	case strings.HasPrefix(c.get(key), "com.amazonaws.services.schemaregistry."):
		d.set("registry", c.addRegistry(part, c.glue(key+".")))
	case class == "Avro" || class == "Protobuf" || class == "JsonSchema":
		d.set("registry", c.addRegistry(part, c.confluent(key+".")))
	case class == "Json":
		d.set("format", "json")
		d.set("others", "infer")
		if c.choice(key+".schemas.enable", "true", "false") == "true" {
			d.set("unwrap", "connect")
		}
	case class == "String" || class == "ByteArray":
		return nil
	default:
		c.note(Unsupported, key, "the "+part+" is stored as bytes")
		return nil
	}
	return d
}

// addRegistry returns the name of a registry, which key and value share if it is the same.
func (c *connector) addRegistry(part string, kind *tree) string {
	name := c.name
	if len(c.ownRegistries) > 0 {
		if c.sameConverters() {
			return name
		}
		name += "-" + part
	}
	registry := &tree{}
	registry.set("name", name)
	registry.set(kind.keys[0], kind.values[0])
	c.ownRegistries = append(c.ownRegistries, registry)
	return name
}

var registrySettings = []string{"schema.registry.url", "basic.auth.user.info", "bearer.auth.token", "bearer.auth.client.id", "apicurio.registry.url", "region", "endpoint"}

func (c *connector) sameConverters() bool {
	for _, name := range registrySettings {
		if c.settings["key.converter."+name].value != c.settings["value.converter."+name].value {
			return false
		}
	}
	return true
}

func (c *connector) confluent(prefix string) *tree {
	r, key := &tree{}, prefix+"schema.registry.url"
	var urls []string
	if value := c.settings[key].value; provided.MatchString(value) || strings.Contains(value, "@") || value == "" {
		urls = []string{c.reference(key, "registry_url", "https://example.com")}
	} else {
		for _, u := range c.list(key) {
			urls = append(urls, c.address(key, u))
		}
	}
	r.set("confluent.urls", urls)
	login := c.first(prefix+"schema.registry.basic.auth.user.info", prefix+"basic.auth.user.info")
	purpose := "registry_"
	if strings.HasPrefix(prefix, "key.") && !c.sameConverters() {
		purpose = "key_registry_"
	}
	switch source := c.choice(prefix+"basic.auth.credentials.source", "url", "user_info", "sasl_inherit"); {
	case c.has(login) || source == "sasl_inherit":
		r.set("confluent.user", c.variable(login, purpose+"user", "the registry's user", secretSample))
		r.set("confluent.password", c.variable(login, purpose+"password", "the registry's password", secretSample))
	case c.has(prefix + "bearer.auth.issuer.endpoint.url"):
		bearer := prefix + "bearer.auth."
		c.used[bearer+"credentials.source"] = true
		r.set("confluent.oauth2.token_url", c.url(bearer+"issuer.endpoint.url"))
		r.set("confluent.oauth2.client_id", c.secret(bearer+"client.id", purpose+"client_id"))
		r.set("confluent.oauth2.client_secret", c.secret(bearer+"client.secret", purpose+"client_secret"))
		r.setGiven("confluent.oauth2.scope", c.plain(bearer+"scope", "scope"))
		r.setGiven("confluent.logical_cluster", c.plain(bearer+"logical.cluster", "lsrc-1"))
		r.setGiven("confluent.identity_pool", c.plain(bearer+"identity.pool.id", "pool-1"))
	case c.has(prefix + "bearer.auth.token"):
		c.used[prefix+"bearer.auth.credentials.source"] = true
		r.set("confluent.token", c.secret(prefix+"bearer.auth.token", purpose+"token"))
	}
	c.convertStores(r.values[0].(*tree), prefix+"schema.registry.")
	return r
}

// apicurio takes the defaults of the serializers from the version of the API.
func (c *connector) apicurio(prefix string) *tree {
	r, address := &tree{}, c.url(prefix+"url")
	if strings.HasPrefix(address, "${") {
		c.Samples[strings.Trim(address, "${}")] = "https://example.com/apis/registry/v2"
	}
	r.set("apicurio.url", address)
	ids, size := "global", 8
	if strings.HasSuffix(strings.TrimSuffix(address, "/"), "/v3") {
		ids, size = "content", 4
	}
	switch handler := c.class(prefix + "id-handler"); {
	case strings.Contains(handler, "4Byte") || c.flag(prefix+"as-confluent"):
		size = 4
	case strings.Contains(handler, "8Byte"):
		size = 8
	}
	r.set("apicurio.ids", strings.TrimSuffix(c.choice(prefix+"use-id", ids+"id", "globalid", "contentid"), "id"))
	r.set("apicurio.id_bytes", size)
	c.note(Action, prefix+"url", "check that ids and id_bytes match the producers")
	return r
}

func (c *connector) glue(prefix string) *tree {
	r := &tree{}
	r.set("glue.region", c.plain(prefix+"region", "us-east-1"))
	if c.has(prefix + "endpoint") {
		r.set("glue.endpoint", c.url(prefix+"endpoint"))
	}
	return r
}
