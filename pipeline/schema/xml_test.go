package schema

import (
	"strings"
	"testing"
)

func TestXMLInference(t *testing.T) {
	d := valuesOf(t, `{key: {format: xml}, value: {format: xml, others: infer, columns: {id: bigint}}}`).Decoder(false)
	same(t, cells(t, d, keyed(`<k><id>1</id></k>`, `<o id="1" kind="a"><code>007</code><tag>x</tag></o>`, "", `<o id="2"><tag>x</tag><tag>y</tag></o>`, "", `<o id="x"/>`, "", `{}`)),
		`id=1 @kind="a" code="007" tag="x" _key={"id":"1"}`,
		`id=2 _extra={"tag":["x","y"]}`,
		"contract: field id: cannot convert to bigint: not a number such as -1234.5",
		"decode: expected an XML document, found JSON; set decode.value.format: json")
}

func TestXMLMasks(t *testing.T) {
	const doc = `<o pin="secret">Dear <user><mail>secret</mail><city>Bonn</city></user></o>`
	for _, mask := range []string{"[mail, pin]", `[user.mail, "@pin"]`} {
		c := configured(t, `{value: {format: xml, columns: {mail: text, pin: text, user: text, all: json}, xml: {paths: {mail: user/mail, all: .}}, mask: `+mask+`}}`)
		d, err := c.Value.Decoder(nil, "orders", 0)
		if err != nil {
			t.Fatal(err)
		}
		got, err := d.JSON(t.Context(), &batchOf(doc).Records[0])
		if err != nil || strings.Contains(string(got), "secret") || !strings.Contains(string(got), "Bonn") {
			t.Errorf("%s: %s, %v", mask, got, err)
		}
	}
}

func TestXMLMistakes(t *testing.T) {
	for text, want := range map[string]string{
		`format: json, xml: {repeated: [a]}`:                        "requires format: xml",
		`format: xml, xml: {paths: {a: b}}`:                         "not declared",
		`format: xml, columns: {a: text}, xml: {paths: {a: "//b"}}`: "other XPath syntax",
		`format: xml, columns: {a: text}, xml: {paths: {a: "p:b"}}`: "prefix p is not in namespaces",
		`format: xml, xml: {namespaces: {a: "urn:x", b: "urn:x"}}`:  "already has the prefix a",
		`format: xml, xml: {repeated: [a/b]}`:                       "without a path",
		`format: xml, unwrap: debezium`:                             "requires format: json",
	} {
		if _, err := loadDecode("{value: {" + text + "}}"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
