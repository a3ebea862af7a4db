<?xml version="1.0" encoding="UTF-8"?>
<!DOCTYPE import-control PUBLIC "-//Checkstyle//DTD ImportControl Configuration 1.4//EN"
    "https://checkstyle.org/dtds/import_control_1_4.dtd">
<!-- Imports point one way: each internal package may use only those that stand above it here. -->
<import-control pkg="assent" strategyOnMismatch="allowed">
  <subpackage name="internal">
    <disallow pkg="assent\.(hibernate|jms|servlet|spring|testing)" regex="true"/>
    <disallow pkg="assent.internal"/>

    <subpackage name="backend"/>
    <subpackage name="rules" strategyOnMismatch="disallowed">
      <allow class="assent\.(AssentException(\.Code)?|internal\.backend\.(Blame|Errors))" regex="true"/>
      <allow class="java\.(io\.IOException|nio\.charset\.StandardCharsets|sql\.SQLException)" regex="true"/>
      <allow pkg="assent.internal.rules"/>
      <allow pkg="java.util"/>
    </subpackage>
    <subpackage name="patches">
      <allow pkg="assent\.internal\.(backend|rules)" regex="true"/>
    </subpackage>
    <subpackage name="libtx">
      <allow pkg="assent\.internal\.(backend|rules)" regex="true"/>
    </subpackage>
    <subpackage name="drivers">
      <allow pkg="assent\.internal\.(backend|rules|patches|drivers)" regex="true"/>
    </subpackage>
    <!-- Every program loads these classes, also without JMS on its class path. -->
    <subpackage name="xa">
      <disallow pkg="jakarta.jms"/>
      <allow pkg="assent\.internal\.(backend|rules|drivers)" regex="true"/>
    </subpackage>
    <subpackage name="core">
      <allow pkg="assent\.internal\.(backend|rules|drivers|xa)" regex="true"/>
    </subpackage>
    <subpackage name="jms">
      <allow pkg="assent\.internal\.(backend|rules|drivers|xa|core)" regex="true"/>
    </subpackage>
    <subpackage name="integrations">
      <allow pkg="assent\.internal\.(backend|rules|patches|drivers|core)" regex="true"/>
    </subpackage>
  </subpackage>

  <!-- The testing client must work without the native library. -->
  <subpackage name="testing">
    <disallow pkg="assent.internal.libtx"/>
  </subpackage>
</import-control>
