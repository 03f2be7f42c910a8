package starter

import (
	"cmp"
	"errors"
	"net/url"
	"regexp"
)

// catalogToken is the variable with the bearer token of an Iceberg catalog.
const catalogToken = "ICEBERG_TOKEN"

// catalog is an Iceberg REST catalog.
type catalog struct {
	options   settings
	namespace string
}

var awsCatalog = regexp.MustCompile(`^(glue|s3tables)\.([a-z0-9-]+)\.amazonaws\.com$`)

func (d *draft) setCatalog(to string) error {
	malformed := errors.New("expected the URL of an Iceberg REST catalog, http(s)://HOST:PORT[/PATH][?warehouse=NAME&namespace=NAME]; a token comes from " + catalogToken)
	u, err := url.Parse(to)
	if err != nil || !isWeb(to) || u.Host == "" || u.User != nil {
		return malformed
	}
	query, err := url.ParseQuery(u.RawQuery)
	warehouse, namespace := query.Get("warehouse"), query.Get("namespace")
	query.Del("warehouse")
	query.Del("namespace")
	if err != nil || len(query) > 0 {
		return malformed
	}
	u.RawQuery = ""
	options := settings{{key: "catalog.uri", value: scalar(u.String())}}
	if warehouse != "" {
		options = append(options, setting{key: "catalog.warehouse", value: scalar(warehouse)})
	}
	token, _ := d.Env(catalogToken)
	if m := awsCatalog.FindStringSubmatch(u.Hostname()); m != nil {
		options = append(options, setting{key: "catalog.sigv4.service", value: m[1]}, setting{key: "catalog.sigv4.region", value: m[2]})
	} else if token != "" {
		options = append(options, setting{key: "catalog.token", value: `"${` + catalogToken + `}"`})
	}
	d.catalog = &catalog{options, cmp.Or(namespace, "default")}
	return nil
}
