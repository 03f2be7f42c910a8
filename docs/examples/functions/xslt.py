"""Applies an XSLT 1.0 stylesheet to XML documents.

    pip install pyarrow lxml
    python xslt.py invoice.xsl

Configure it as

    {name: xslt, flight: {to: "grpc://127.0.0.1:8815"}, takes: [bytea], returns: text}

and call it as xslt(__kafka_value). The argument is bytes, so that each document's own encoding applies.
"""

import threading

import pyarrow as pa
from lxml import etree

import sidecar

parser = sidecar.options("Applies an XSLT 1.0 stylesheet to XML documents.")
parser.add_argument("stylesheet")
args = parser.parse_args()
# Neither documents nor the running stylesheet may read files or use the network.
transform = etree.XSLT(etree.parse(args.stylesheet), access_control=etree.XSLTAccessControl.DENY_ALL)
documents = etree.XMLParser(resolve_entities=False, no_network=True)
lock = threading.Lock()


def xslt(document):
    try:
        with lock:
            return str(transform(etree.fromstring(document, documents)))
    except etree.XMLSyntaxError:  # lxml's own messages may quote the document
        raise sidecar.Reject("the document is not well-formed") from None
    except etree.XSLTApplyError:
        raise sidecar.Reject("the stylesheet refused the document") from None


sidecar.serve(args, "xslt", pa.string(), xslt)
