<!-- Maven only fetches this library. The campaign compiles the worker with javac. -->
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>gryadka</groupId>
  <artifactId>v3-workers</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>io.etcd</groupId>
      <artifactId>jetcd-core</artifactId>
      <version>0.8.7</version>
    </dependency>
  </dependencies>
</project>
