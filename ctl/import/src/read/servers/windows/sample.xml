<?xml version="1.0" encoding="utf-8"?>
<DHCPServer xmlns="http://schemas.microsoft.com/windows/DHCPServer">
<IPv4 xmlns="">
  <Filters><Allow>false</Allow><Deny>false</Deny></Filters>
  <OptionValues>
    <OptionValue><OptionId>6</OptionId><Value>10.0.0.53</Value><Value>10.0.0.54</Value><VendorClass /></OptionValue>
    <OptionValue><OptionId>15</OptionId><Value>example.org</Value></OptionValue>
    <OptionValue><OptionId>3</OptionId><Value>secret</Value><VendorClass>Phones</VendorClass></OptionValue>
  </OptionValues>
  <Scopes>
    <Scope>
      <ScopeId>10.0.0.0</ScopeId><SubnetMask>255.255.255.0</SubnetMask><Name>Büro</Name><Description>R &amp; D</Description>
      <StartRange>10.0.0.1</StartRange><EndRange>10.0.0.199</EndRange><State>Active</State><Type>Dhcp</Type>
      <LeaseDuration>8.00:00:00</LeaseDuration><SuperScopeName>Campus</SuperScopeName>
      <ExclusionRanges>
        <IPRange><StartRange>10.0.0.1</StartRange><EndRange>10.0.0.99</EndRange></IPRange>
        <IPRange><StartRange>10.0.0.150</StartRange><EndRange>10.0.0.150</EndRange></IPRange>
      </ExclusionRanges>
      <Policies><Policy><OptionValues><OptionValue><OptionId>3</OptionId><Value>10.0.0.253</Value></OptionValue></OptionValues></Policy></Policies>
      <OptionValues>
        <OptionValue><OptionId>3</OptionId><Value>10.0.0.1</Value></OptionValue>
        <OptionValue><OptionId>15</OptionId><Value>lab.example.org</Value></OptionValue>
        <OptionValue><OptionId>119</OptionId><Value>0x0161036f726700</Value><Value>1</Value><Value>98</Value><Value>0xC0</Value><Value>0x2</Value></OptionValue>
        <OptionValue><OptionId>121</OptionId><Value>0x000a000001</Value></OptionValue>
        <OptionValue><OptionId>249</OptionId><Value>0x100a090a0000fc</Value></OptionValue>
      </OptionValues>
      <Reservations>
        <Reservation><Name>nas.example.org</Name><IPAddress>10.0.0.6</IPAddress><ClientId>02-00-00-00-00-06</ClientId></Reservation>
        <Reservation><Name>vm</Name><IPAddress>10.0.0.107</IPAddress><ClientId>00-01-00-01-02-00-00-00-00-07</ClientId>
          <OptionValues><OptionValue><OptionId>42</OptionId><Value>10.0.0.223</Value></OptionValue></OptionValues>
        </Reservation>
      </Reservations>
      <Leases>
        <Lease><IPAddress>10.0.0.6</IPAddress><AddressState>ActiveReservation</AddressState></Lease>
        <Lease><IPAddress>10.0.0.201</IPAddress><ClientId>02-00-00-00-02-01</ClientId><AddressState>Active</AddressState><HostName>laptop&#x0;</HostName></Lease>
        <Lease><IPAddress>10.0.0.202</IPAddress><AddressState>Declined</AddressState><HostName>BAD_ADDRESS</HostName></Lease>
        <Lease><IPAddress>10.0.0.203</IPAddress><AddressState>Expired</AddressState></Lease>
      </Leases>
    </Scope>
    <Scope>
      <ScopeId>10.0.1.0</ScopeId><SubnetMask>255.255.255.0</SubnetMask><State>Inactive</State>
      <StartRange>10.0.1.100</StartRange><EndRange>10.0.1.199</EndRange>
      <OptionValues><OptionValue><OptionId>15</OptionId><Value /></OptionValue></OptionValues>
      <Reservations><Reservation><Name>old</Name><IPAddress>10.0.1.6</IPAddress><ClientId>02-00-00-00-01-06</ClientId></Reservation></Reservations>
    </Scope>
  </Scopes>
</IPv4>
<IPv6 xmlns=""><Scopes><Scope>
  <Prefix>fd00::</Prefix>
  <ExclusionRanges><IPRange><StartRange>fd00::1</StartRange><EndRange>fd00::ff</EndRange></IPRange></ExclusionRanges>
  <OptionValues><OptionValue><OptionId>23</OptionId><Value>fd00::53</Value></OptionValue></OptionValues>
  <Reservations><Reservation><Name>nas.example.org</Name><IPAddress>fd00::106</IPAddress><ClientDuid>00-03-00-01-02-00-00-00-00-06</ClientDuid></Reservation></Reservations>
</Scope></Scopes></IPv6>
</DHCPServer>
