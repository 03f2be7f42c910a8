//go:build e2e

package e2e

import (
	"encoding/binary"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// stylesheets are the files of a transformation with an import, a lookup in another document, and EXSLT.
var stylesheets = map[string]string{
	"main.xsl": `<xsl:stylesheet version="1.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform" xmlns:str="http://exslt.org/strings" exclude-result-prefixes="str">
  <xsl:import href="lib/invoice.xsl"/>
  <xsl:output encoding="utf-8"/>
  <xsl:template match="/tags">
    <list country="{document('countries.xml')//*[@code = current()/@country]}">
      <xsl:for-each select="str:tokenize(., ',')"><tag><xsl:value-of select="."/></tag></xsl:for-each>
    </list>
  </xsl:template>
  <xsl:template match="/other"><xsl:copy-of select="document(@file)"/></xsl:template>
  <xsl:template match="/endless"><xsl:apply-templates select="."/></xsl:template>
</xsl:stylesheet>`,
	"countries.xml": inUTF16(`<countries><c code="at">Österreich</c></countries>`),
	"version2.xsl": `<xsl:stylesheet version="2.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform">
  <xsl:template match="/"><xsl:value-of select="upper-case(.)"/></xsl:template>
</xsl:stylesheet>`,
	"misspelled.xsl": `<xsl:stylesheet version="1.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform">
  <xsl:template match="/"><xsl:valueof select="."/></xsl:template>
</xsl:stylesheet>`,
	"windows.xsl": `<xsl:stylesheet version="1.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform">
  <xsl:output encoding="windows-1252"/>
</xsl:stylesheet>`,
	"broken.xsl": `<xsl:stylesheet version="1.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform">
  <xsl:template match="/"><xsl:value-of select="item["/></xsl:template>
</xsl:stylesheet>`,
}

// inUTF16 encodes a text as Windows saves it: little-endian, after a byte order mark.
func inUTF16(text string) string {
	var encoded []byte
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		encoded = binary.LittleEndian.AppendUint16(encoded, unit)
	}
	return string(encoded)
}

// buildXSLT runs the example's script in a directory, and returns the configuration of the function.
func buildXSLT(t *testing.T, dir string, files ...string) map[string]any {
	script, err := filepath.Abs(functionExamples + "build-xslt.sh")
	harness.Must(t, err)
	cache, err := servers.CacheDir()
	harness.Must(t, err)
	module := filepath.Join(dir, files[0]+".wasm")
	build := exec.CommandContext(t.Context(), script, append([]string{module}, files...)...)
	build.Dir, build.Env, build.Stderr = dir, append(os.Environ(), "XDG_CACHE_HOME="+cache), t.Output()
	harness.Must(t, build.Run())
	return map[string]any{"name": "xslt", "wasm": module, "takes": []string{"bytea"}, "returns": "text"}
}

func TestXSLTFunctionGivesTheResultsOfXsltproc_Long(t *testing.T) {
	t.Parallel()
	harness.Must(t, servers.InstallWASI(t.Context()))
	xsltproc, err := servers.Program(t.Context(), "xsltproc", "xsltproc")
	harness.Must(t, err)
	dir := harness.Dir(t)
	harness.Must(t, os.CopyFS(filepath.Join(dir, "lib"), os.DirFS(functionExamples)))
	for name, text := range stylesheets {
		harness.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}

	documents := []string{
		`<order><id>1</id><customer>Ann &amp; Jörg</customer><item sku="a" price="1.5"/><item sku="b" price="20"/></order>`,
		`<?xml version="1.0" encoding="ISO-8859-1"?><order><id>2</id><customer>J` + "\xf6" + `rg</customer><item sku="&lt;c&gt;" price="0.125"/></order>`,
		`<order><id><![CDATA[3]]></id>` + strings.Repeat(`<item sku="d" price="0.1"/>`, 100) + `</order>`,
		`<tags country="at">red,green</tags>`,
	}
	var want []string
	for _, document := range documents {
		reference := exec.CommandContext(t.Context(), xsltproc, "--nonet", "main.xsl", "-")
		reference.Dir, reference.Stdin = dir, strings.NewReader(document)
		output, err := reference.Output()
		harness.Must(t, err)
		want = append(want, string(output))
	}
	for _, rejected := range [][2]string{
		{`<order><id>4</id></order>`, "the stylesheet refused the document or failed; xsltproc shows why"},
		{`<other file="absent.xml"/>`, "the stylesheet needs a file that is not in the module"},
		{`<endless/>`, "its calls are nested too deeply"},
	} {
		documents = append(documents, rejected[0])
		want = append(want, "dq xslt: "+rejected[1])
	}
	documents = append(documents, documents[0]) // no failure has left a trace
	want = append(want, want[0])

	xml := map[string]any{"format": "xml", "others": "extra"}
	const query = "select xslt(__kafka_value) as result from s"
	b := layFunctions(t, xml, query, buildXSLT(t, dir, "main.xsl", "./lib/invoice.xsl", "countries.xml"))
	b.produce(documents...)
	b.node.Start()
	b.expect("result", want...)
	if code, printed := b.node.Ask("audit", "--values"); code != 0 {
		t.Errorf("audit exits with code %d: %s", code, printed)
	}
	harness.Exec(t, b.dsn, "update orders set result = replace(result, '21.50', '21.05')")
	if code, printed := b.node.Ask("audit", "--values"); code != 3 {
		t.Errorf("after a value was altered, audit exits with code %d: %s", code, printed)
	}

	for stylesheet, message := range map[string]string{"version2.xsl": "not written for XSLT 1.0", "broken.xsl": "line 2",
		"misspelled.xsl": "unknown xsl:valueof", "windows.xsl": "asks for an output encoding", "main.xsl": "lib/invoice.xsl is not in the module"} {
		refused := layFunctions(t, xml, query, buildXSLT(t, dir, stylesheet))
		if code, printed := refused.node.Ask("validate"); code == 0 || !strings.Contains(printed, message) {
			t.Errorf("%s: validate exits with code %d: %s", stylesheet, code, printed)
		}
	}
}
