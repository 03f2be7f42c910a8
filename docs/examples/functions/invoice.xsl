<?xml version="1.0" encoding="UTF-8"?>
<!-- Turns an order into an invoice, with the most expensive item first. An order without items is rejected. -->
<xsl:stylesheet version="1.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform">
  <xsl:output method="xml" encoding="UTF-8" omit-xml-declaration="yes"/>

  <xsl:template match="/order[item]" priority="1">
    <invoice order="{id}" to="{customer}" total="{format-number(sum(item/@price), '0.00')}">
      <xsl:for-each select="item">
        <xsl:sort select="@price" data-type="number" order="descending"/>
        <line n="{position()}"><xsl:value-of select="@sku"/></line>
      </xsl:for-each>
    </invoice>
  </xsl:template>

  <xsl:template match="/*">
    <xsl:message terminate="yes">not an order with items</xsl:message>
  </xsl:template>
</xsl:stylesheet>
