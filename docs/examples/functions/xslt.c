// Applies an XSLT 1.0 stylesheet to XML documents, with libxslt. build-xslt.sh builds it, and generates embedded.h,
// which has the stylesheet and the files that it uses. Configure it as
//
//   {name: xslt, wasm: xslt.wasm, takes: [bytea], returns: text}
//
// twgd restores the module's memory after each row, so nothing here is freed.

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <libexslt/exslt.h>
#include <libxml/parser.h>
#include <libxml/parserInternals.h>
#include <libxslt/imports.h>
#include <libxslt/security.h>
#include <libxslt/transform.h>
#include <libxslt/xsltutils.h>

struct file {
    const char *name;
    const unsigned char *data;
    size_t size;
};

#include "embedded.h" // static const struct file files[], of which the first is the stylesheet

enum status { VALUE, NULL_VALUE, ERROR };

struct bytes {
    const void *data;
    uint32_t size;
};

static xsltStylesheetPtr stylesheet;
static xsltSecurityPrefsPtr read_only;
static bool missed_file;   // a file was needed that the module does not have
static bool missed_entity; // the document uses an entity that it does not declare

// The libraries continue after some failed allocations, and would return a part of the result. These trap instead.
static void *allocated(void *memory) {
    if (memory == nullptr) {
        __builtin_trap();
    }
    return memory;
}

static void *must_malloc(size_t size) { return allocated(malloc(size + (size == 0))); }
static void *must_realloc(void *memory, size_t size) { return allocated(realloc(memory, size + (size == 0))); }
static char *must_strdup(const char *text) { return allocated(strdup(text)); }

// load_file serves xsl:import, xsl:include and document() from the embedded files.
static xmlParserInputPtr load_file(const char *url, const char *, xmlParserCtxtPtr parser) {
    for (size_t i = 0; url != nullptr && i < sizeof files / sizeof *files; i++) {
        if (strcmp(url, files[i].name) == 0) {
            xmlParserInputBufferPtr buffer = xmlParserInputBufferCreateMem((const char *)files[i].data, files[i].size, XML_CHAR_ENCODING_NONE);
            xmlParserInputPtr input = xmlNewIOInputStream(parser, buffer, XML_CHAR_ENCODING_NONE);
            input->filename = (char *)xmlStrdup(BAD_CAST url);
            return input;
        }
    }
    fprintf(stderr, "%s is not in the module; pass it to build-xslt.sh after the stylesheet\n", url ? url : "a DTD");
    missed_file = true;
    return nullptr;
}

static void note_parser_error(void *, xmlErrorPtr error) {
    missed_entity = missed_entity || error->code == XML_WAR_UNDECLARED_ENTITY;
}

// refuse ends the initialization. twgd shows what has been written to stderr.
[[noreturn]] static void refuse(const char *why) {
    fprintf(stderr, "%s %s\n", files[0].name, why);
    __builtin_trap();
}

[[gnu::constructor]] static void compile_stylesheet(void) {
    xmlMemSetup(free, must_malloc, must_realloc, must_strdup);
    xmlInitParser();
    xmlSetExternalEntityLoader(load_file);
    exsltCommonRegister();
    exsltMathRegister();
    exsltSetsRegister();
    exsltFuncRegister();
    exsltStrRegister();
    exsltDynRegister();
    read_only = xsltNewSecurityPrefs();
    xsltSetSecurityPrefs(read_only, XSLT_SECPREF_WRITE_FILE, xsltSecurityForbid);
    xsltSetSecurityPrefs(read_only, XSLT_SECPREF_WRITE_NETWORK, xsltSecurityForbid);

    stylesheet = xsltParseStylesheetFile(BAD_CAST files[0].name);
    if (stylesheet == nullptr || stylesheet->errors > 0 || missed_file) {
        refuse("is not a valid XSLT 1.0 stylesheet");
    }
    if (stylesheet->forwards_compatible) { // libxslt would skip some of what it does not know
        refuse("is not written for XSLT 1.0, the only version that libxslt supports");
    }
    for (xsltStylesheetPtr part = stylesheet; part != nullptr; part = xsltNextImport(part)) {
        if (part->warnings > 0) { // such as a misspelled instruction, which would write nothing
            refuse("has a mistake that libxslt would skip");
        }
    }
    const xmlChar *encoding;
    XSLT_GET_IMPORT_PTR(encoding, stylesheet, encoding);
    if (encoding != nullptr && xmlFindCharEncodingHandler((const char *)encoding) == nullptr) { // libxslt would write UTF-8 instead
        refuse("asks for an output encoding other than UTF-8, UTF-16 or ISO 8859");
    }
    xmlSetStructuredErrorFunc(nullptr, note_parser_error);
}

// fail rejects the row. The message must be a constant, so that no value reaches the reject log.
static enum status fail(struct bytes *result, const char *message) {
    *result = (struct bytes){message, strlen(message)};
    return ERROR;
}

// xslt takes bytes, so that each document's own encoding applies.
[[clang::export_name("xslt")]] enum status xslt(const char *data, uint32_t size, struct bytes *result) {
    xmlDocPtr document = xmlReadMemory(data, size, "document.xml", nullptr, XML_PARSE_NOCDATA | XML_PARSE_NONET);
    if (document == nullptr) {
        return fail(result, "the document is not well-formed, or is not in UTF-8, UTF-16 or ISO 8859");
    }
    if (missed_entity || (document->intSubset != nullptr && document->intSubset->children != nullptr)) {
        return fail(result, "the document needs declarations from a DTD");
    }
    xsltTransformContextPtr context = allocated(xsltNewTransformContext(stylesheet, document));
    xsltSetCtxtSecurityPrefs(read_only, context);
    xmlDocPtr output = xsltApplyStylesheetUser(stylesheet, document, nullptr, nullptr, nullptr, context);
    if (missed_file) {
        return fail(result, "the stylesheet needs a file that is not in the module");
    }
    if (output == nullptr || context->state != XSLT_STATE_OK) {
        return fail(result, "the stylesheet refused the document or failed; xsltproc shows why");
    }
    xmlChar *text;
    int length;
    if (xsltSaveResultToString(&text, &length, output, stylesheet) != 0) {
        return fail(result, "the result cannot be written in the stylesheet's encoding");
    }
    *result = (struct bytes){text, length};
    return VALUE;
}
